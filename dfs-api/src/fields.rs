//! Turns the fields of a request into the arguments of its operation.
//!
//! Invariant: a value becomes the value of the argument that its field names, and never an option.

use clap::{Arg, ArgAction, ArgMatches};
use dfs_admin::operation::Operation;
use serde_json::{Map, Value};

use crate::problem::{Problem, ProblemCode};

pub(crate) type Fields = Map<String, Value>;
pub(crate) fn name_of(argument: &Arg) -> String {
    argument
        .get_long()
        .unwrap_or(argument.get_id().as_str())
        .replace('-', "_")
}
pub(crate) fn invalid(name: &str, why: &str) -> Problem {
    ProblemCode::Invalid.because(format!("the field {name:?} {why}"))
}
pub(crate) fn text_of(name: &str, value: &Value) -> Result<String, Problem> {
    match value {
        Value::String(text) if text.contains('\0') => Err(invalid(name, "contains a NUL")),
        Value::String(text) => Ok(text.clone()),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
        _ => Err(invalid(name, "must be one text, number or boolean")),
    }
}

/// A name that comes several times makes a list.
pub(crate) fn of_query(pairs: Vec<(String, String)>) -> Fields {
    let mut fields = Fields::new();
    for (name, value) in pairs {
        match fields.entry(name).or_insert(Value::Null) {
            Value::Array(all) => all.push(value.into()),
            first @ Value::Null => *first = value.into(),
            first => *first = vec![first.take(), value.into()].into(),
        }
    }
    fields
}
pub(crate) fn parse(operation: &Operation, fields: &Fields) -> Result<ArgMatches, Problem> {
    let parser = operation.parser();
    let known: Vec<_> = parser.get_arguments().filter(|it| !it.is_hide_set()).collect();
    let names: Vec<_> = known.iter().map(|it| name_of(it)).collect();
    if let Some(name) = fields.keys().find(|name| !names.contains(name)) {
        return Err(invalid(name, &format!("is unknown; this operation has: {names:?}")));
    }
    let (mut options, mut positional) = (Vec::new(), vec!["--".to_owned()]);
    for (argument, name) in known.into_iter().zip(&names) {
        let values = match (fields.get(name).unwrap_or(&Value::Null), argument.get_action()) {
            (Value::Null, _) if argument.is_required_set() => return Err(invalid(name, "is missing")),
            (Value::Null, _) => continue,
            (Value::Array(all), ArgAction::Append) => {
                all.iter().map(|it| text_of(name, it)).collect::<Result<_, _>>()?
            }
            (one, _) => vec![text_of(name, one)?],
        };
        match (argument.get_long(), &values[..]) {
            (None, _) => positional.extend(values),
            (Some(long), [value]) if !argument.get_action().takes_values() => {
                let is_set: bool = value
                    .to_lowercase()
                    .parse()
                    .map_err(|_| invalid(name, "must be true or false"))?;
                options.extend(is_set.then(|| format!("--{long}")));
            }
            (Some(long), []) if argument.get_num_args().is_some_and(|it| it.min_values() == 0) => {
                options.push(format!("--{long}"));
            }
            (Some(long), all) => options.extend(all.iter().map(|value| format!("--{long}={value}"))),
        }
    }
    Ok(operation.parse(&[options, positional].concat())?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parsed(name: &str, body: &Value) -> Result<ArgMatches, Problem> {
        let operation = dfs_admin::table::OPERATIONS.iter().find(|it| it.name == name).unwrap();
        parse(operation, body.as_object().unwrap())
    }

    #[test]
    fn values_stay_in_their_fields() {
        let values = parsed("machine drain", &json!({"names": ["--force", "-h"], "wait": false})).unwrap();
        assert_eq!(values.get_raw("names").unwrap().collect::<Vec<_>>(), ["--force", "-h"]);
        assert!(!values.get_flag("force") && !values.get_flag("wait"));
        let values = parsed("user set", &json!({"name": "ana", "role": [], "uid": null})).unwrap();
        assert!(values.contains_id("roles") && !values.contains_id("groups"));
        for (name, body) in [
            ("snapshot diff", json!({"path": "/a", "to": "b"})),
            ("snapshot diff", json!({"path": ["/a", "b"], "from": "c"})),
            ("volume create", json!({"path": "/a", "cluster": "/etc/x"})),
            ("volume create", json!({"path": "/a", "bytes": -1})),
            ("volume remove", json!({"path": "/a", "with_files": "no"})),
        ] {
            assert_eq!(parsed(name, &body).unwrap_err().code, ProblemCode::Invalid, "{body}");
        }
    }
}
