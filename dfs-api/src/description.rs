//! Makes the OpenAPI description from the table of operations. A test writes it into the manual.

use std::any::TypeId;

use clap::{Arg, ArgAction};
use dfs_admin::operation::{Audience, Kind, Operation};
use dfs_admin::report::Stage;
use dfs_admin::table::{OPERATIONS, answer_schemas};
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use crate::fields::name_of;
use crate::paging;
use crate::problem::CODES;
use crate::routes::{KEY_MAX_BYTES, WAIT_MAX_S, route_of};

/// Name, schema, and whether it is required.
type Field = (String, Value, bool);

fn named(kind: &str, name: &str) -> Value {
    json!({"$ref": format!("#/components/{kind}/{name}")})
}

/// An object that has all these properties.
fn object(properties: &Value) -> Value {
    let required: Vec<_> = properties.as_object().into_iter().flat_map(Map::keys).collect();
    json!({"type": "object", "properties": properties, "required": required})
}

fn content(description: &str, schema: &Value) -> Value {
    json!({"description": description, "content": {"application/json": {"schema": schema}}})
}

fn notes() -> Value {
    json!({"type": "array", "items": {"type": "string"}})
}

fn answer(result: &Value) -> Value {
    let whole = object(&json!({"result": result, "notes": notes(), "next": {"type": ["string", "null"]}}));
    json!({"200": content("Done.", &whole)})
}

fn field(argument: &Arg) -> Field {
    let parsed = argument.get_value_parser().type_id();
    let unit = argument
        .get_value_names()
        .and_then(<[_]>::first)
        .map_or("", |it| it.as_str());
    let choices: Vec<_> = argument
        .get_possible_values()
        .iter()
        .map(|it| it.get_name().to_owned())
        .collect();
    let mut schema = match unit {
        _ if parsed == TypeId::of::<bool>() => json!({"type": "boolean"}),
        _ if !choices.is_empty() => json!({"type": "string", "enum": choices}),
        "SIZE" | "COUNT" | "DAYS" | "RATE" => json!({"type": ["string", "integer"]}),
        _ if unit != "TIME"
            && [TypeId::of::<u16>(), TypeId::of::<u32>(), TypeId::of::<u64>()]
                .iter()
                .any(|it| parsed == *it) =>
        {
            json!({"type": "integer", "minimum": 0})
        }
        _ => json!({"type": "string"}),
    };
    if matches!(argument.get_action(), ArgAction::Append) {
        schema = json!({"type": "array", "items": schema});
    }
    if let Some(help) = argument.get_help() {
        let usual = argument
            .get_default_values()
            .first()
            .map(|it| format!(" [default: {}]", it.display()));
        schema["description"] = format!("{help}{}", usual.unwrap_or_default()).into();
    }
    (name_of(argument), schema, argument.is_required_set())
}

fn page_fields() -> [Field; 2] {
    let limit = json!({"type": "integer", "minimum": 1, "maximum": paging::MAX, "default": paging::USUAL});
    let after = json!({"type": "string", "description": "The `next` of the page before"});
    [("limit".into(), limit, false), ("after".into(), after, false)]
}

fn route(name: &str, summary: &str, kind: Kind, fields: &[Field], mut responses: Value) -> Value {
    for (_, status, _) in CODES {
        responses[status.to_string()] = named("responses", &format!("E{status}"));
    }
    let (id, tag) = (name.replace([' ', '-'], "_"), name.split(' ').next());
    let mut it = json!({"operationId": id, "tags": [tag], "summary": summary, "responses": responses});
    if kind == Kind::Read {
        let parameter = |(name, schema, required): &Field| json!({"name": name, "in": "query", "schema": schema, "required": required});
        it["parameters"] = fields.iter().map(parameter).collect();
        return it;
    }
    let properties: Map<_, _> = fields.iter().map(|it| (it.0.clone(), it.1.clone())).collect();
    let required: Vec<_> = fields.iter().filter(|it| it.2).map(|it| &it.0).collect();
    let body = json!({"type": "object", "properties": properties, "required": required, "additionalProperties": false});
    it["requestBody"] = json!({"required": true, "content": {"application/json": {"schema": body}}});
    it["parameters"] = json!([named("parameters", "IdempotencyKey")]);
    it
}

fn of_operation(operation: &Operation, summary: &str, result: Value) -> Value {
    let mut fields: Vec<_> = operation
        .parser()
        .get_arguments()
        .filter(|it| !it.is_hide_set())
        .map(field)
        .collect();
    fields.extend(page_fields().into_iter().filter(|_| !operation.order.is_empty()));
    let responses = match operation.kind {
        Kind::Job => json!({"202": content("The job has begun.", &named("schemas", "Job"))}),
        Kind::Read | Kind::Change => answer(&result),
    };
    let mut it = route(operation.name, summary, operation.kind, &fields, responses);
    it["x-callers"] = match operation.audience {
        Audience::Admins => json!(["administrator"]),
        Audience::Hosts => json!(["administrator", "host"]),
        Audience::Users => json!(["administrator", "user"]),
        Audience::Members => json!(["administrator", "host", "user"]),
    };
    match operation.kind {
        Kind::Read => return json!({"get": it}),
        Kind::Job => it["x-result"] = result,
        Kind::Change => {}
    }
    json!({"post": it})
}

fn own_routes() -> Value {
    let (text, job) = (json!({"type": "string"}), named("schemas", "Job"));
    let (fields, token) = (
        ["user", "passphrase"].map(|name| (name.to_owned(), text.clone(), true)),
        object(&json!({"token": text, "until": text})),
    );
    let mut login = route(
        "login",
        "Get a bearer token for twelve hours",
        Kind::Change,
        &fields,
        answer(&token),
    );
    (login["security"], login["parameters"]) = (json!([]), json!([]));
    let list = route(
        "jobs list",
        "List your jobs",
        Kind::Read,
        &page_fields(),
        answer(&json!({"type": "array", "items": job})),
    );
    let wait =
        json!({"type": "integer", "minimum": 0, "maximum": WAIT_MAX_S, "description": "Seconds to wait for its end"});
    let mut show = route(
        "jobs show",
        "Show a job of yours",
        Kind::Read,
        &[("id".into(), text, true), ("wait".into(), wait, false)],
        json!({"200": content("The job.", &job)}),
    );
    show["parameters"][0]["in"] = "path".into();
    json!({"/v1/login": {"post": login}, "/v1/jobs": {"get": list}, "/v1/jobs/{id}": {"get": show}})
}

/// `summary_of` gives the help of a verb.
pub fn describe(summary_of: &dyn Fn(&str) -> String) -> Value {
    let settings = SchemaSettings::draft2020_12()
        .for_serialize()
        .with(|it| it.definitions_path = "/components/schemas".into());
    let (mut generator, mut paths, mut responses) = (settings.into_generator(), own_routes(), json!({}));
    for (operation, result) in OPERATIONS.iter().zip(answer_schemas(&mut generator)) {
        paths[route_of(operation)] = of_operation(operation, &summary_of(operation.name), result.into());
    }
    for alike in CODES.chunk_by(|one, other| one.1 == other.1) {
        let meanings: Vec<_> = alike
            .iter()
            .map(|(code, _, meaning)| format!("{}: {meaning}.", json!(code)))
            .collect();
        responses[format!("E{}", alike[0].1)] = content(&meanings.join(" "), &named("schemas", "Refusal"));
    }
    let (progress, text, error) = (
        generator.subschema_for::<Option<Stage>>(),
        json!({"type": "string"}),
        named("schemas", "Error"),
    );
    let mut schemas = Value::from(generator.take_definitions(true));
    schemas["Error"] = object(&json!({"code": {"type": "string", "enum": CODES.map(|it| it.0)}, "message": text}));
    schemas["Refusal"] = object(&json!({"error": error, "notes": notes()}));
    schemas["Job"] = object(&json!({
        "id": text, "operation": text, "began": text, "progress": progress, "notes": notes(),
        "state": {"type": "string", "enum": ["running", "done", "failed"]},
        "result": {"description": "Once it is done, what `x-result` of its operation describes."},
        "error": {"anyOf": [error, {"type": "null"}]},
    }));
    let key = json!({"type": "string", "minLength": 1, "maxLength": KEY_MAX_BYTES});
    json!({
        "openapi": "3.1.0",
        "info": {"title": "dfs", "version": "1", "description": "Paths begin at the root of the cluster."},
        "security": [{"bearer": []}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": responses,
            "parameters": {"IdempotencyKey": {"name": "Idempotency-Key", "in": "header", "schema": key}},
            "securitySchemes": {"bearer": {
                "type": "http", "scheme": "bearer",
                "description": "From `dfs api token` or /v1/login. A client certificate of the cluster works too.",
            }},
        },
    })
}
