//! Bucket policies as grants, and back. The grants never open more than the policy does.

use std::collections::BTreeMap;

use dfs_common::access::Subject;
use dfs_common::grants::{Actions, Grant, Grantee};
use s3s::{S3Result, s3_error};
use serde_json::json;

use super::echo;
use super::key::Key;
use crate::iam::{self, ACCOUNT, Condition, Effect, Flaw, S3_ARN, Statement};

/// Pairs of a principal and a path, of which a short policy could name a million.
const PAIRS_MAX: usize = 1_024;

const MAIN: [(&str, Actions); 4] = [
    ("GetObject", Actions::GET),
    ("ListBucket", Actions::LIST),
    ("PutObject", Actions::PUT),
    ("DeleteObject", Actions::DELETE),
];

/// Each of these comes with any of the main actions beside it, and cannot be granted alone.
const LESSER: [(&str, &[Actions]); 17] = [
    (
        "GetBucketLocation",
        &[Actions::GET, Actions::LIST, Actions::PUT, Actions::DELETE],
    ),
    ("ListBucketVersions", &[Actions::LIST]),
    (
        "ListBucketMultipartUploads",
        &[Actions::GET, Actions::LIST, Actions::PUT],
    ),
    ("GetObjectAcl", &[Actions::GET]),
    ("GetObjectVersion", &[Actions::GET]),
    ("GetObjectAttributes", &[Actions::GET]),
    ("GetObjectVersionAttributes", &[Actions::GET]),
    ("GetObjectTagging", &[Actions::GET]),
    ("GetObjectVersionTagging", &[Actions::GET]),
    ("AbortMultipartUpload", &[Actions::PUT]),
    ("ListMultipartUploadParts", &[Actions::GET, Actions::PUT]),
    ("PutObjectAcl", &[Actions::PUT]),
    ("PutObjectTagging", &[Actions::PUT]),
    ("PutObjectVersionTagging", &[Actions::PUT]),
    ("DeleteObjectTagging", &[Actions::PUT]),
    ("DeleteObjectVersionTagging", &[Actions::PUT]),
    ("DeleteObjectVersion", &[Actions::DELETE]),
];

fn is_directory(path: &str) -> bool {
    path.is_empty() || path.ends_with('/')
}

fn is_about_bucket(action: &str) -> bool {
    action.contains("Bucket")
}

fn parse_grantee(text: &str) -> Result<Grantee, Flaw> {
    if text == "*" {
        return Ok(Grantee::Anyone);
    }
    let parts = match text.strip_prefix("arn:aws:iam::") {
        Some(rest) => rest.split_once(':').and_then(|(_, name)| name.split_once('/')),
        None => Some(("user", text)),
    };
    let subject = match parts {
        Some(("user", name)) => name.parse().ok().map(Subject::User),
        Some(("role", name)) => name.parse().ok().map(Subject::Role),
        _ => None,
    };
    subject
        .map(Grantee::Subject)
        .ok_or_else(|| Flaw::new(text, "is not *, a user's name, or the ARN of a user or a role"))
}

/// The path of a grant for the keys that a pattern matches.
fn parse_path(pattern: &str) -> Result<String, Flaw> {
    let path = pattern.strip_suffix('*').unwrap_or(pattern);
    if path.contains(['*', '?']) || is_directory(path) != pattern.ends_with('*') {
        return Err(Flaw::new(
            pattern,
            "is not *, DIRECTORY/* or the key of a file, to which grants apply",
        ));
    }
    if !path.is_empty() && Key::parse(path).is_err() {
        return Err(Flaw::new(path, "is not a valid key"));
    }
    Ok(path.to_owned())
}

fn listed_paths(conditions: &[Condition]) -> Result<Vec<String>, Flaw> {
    let condition = match conditions {
        [] => return Ok(vec![String::new()]),
        [one] if !one.is_negated && !one.is_on_delimiter => one,
        _ => return Err(Flaw::new("Condition", "can only be one StringLike on s3:prefix")),
    };
    let path = |value: &String| {
        if value.ends_with('/') {
            // A listing with exactly this prefix shows every key below it. `mc` writes it so.
            parse_path(&format!("{value}*"))
        } else if condition.has_wildcards && value.ends_with('*') {
            parse_path(value)
        } else {
            Err(Flaw::new(
                value,
                "is not a whole directory; use StringLike with DIRECTORY/*",
            ))
        }
    };
    let paths: Vec<String> = condition.values.iter().flat_map(path).collect();
    // Any other value must lie in one of these directories, or be its name.
    for value in &condition.values {
        let directory = format!("{value}/");
        if !paths.iter().any(|it| directory.starts_with(it.as_str())) {
            path(value)?;
        }
    }
    Ok(paths)
}

/// A statement in the terms of grants.
struct Rule {
    grantees: Vec<Grantee>,
    /// The paths for actions on the bucket.
    listed: Vec<String>,
    objects: Vec<String>,
    main: BTreeMap<&'static str, Actions>,
    lesser: BTreeMap<&'static str, &'static [Actions]>,
}

impl Rule {
    fn new(bucket: &str, statement: &Statement) -> Result<Self, Flaw> {
        if statement.effect == Effect::Deny {
            return Err(Flaw::new("Deny", "is not supported, because grants only add access"));
        }
        if statement.names_other_service {
            return Err(Flaw::new("Statement", "names a service other than S3"));
        }
        if statement.principals.is_empty() {
            return Err(Flaw::new("Principal", "is missing"));
        }
        let mut rule = Self {
            grantees: statement
                .principals
                .iter()
                .map(|it| parse_grantee(it))
                .collect::<Result<_, _>>()?,
            listed: Vec::new(),
            objects: Vec::new(),
            main: BTreeMap::new(),
            lesser: BTreeMap::new(),
        };
        for resource in statement.resources.iter().filter(|it| *it != bucket) {
            match resource.split_once('/') {
                Some((name, pattern)) if name == bucket => rule.objects.push(parse_path(pattern)?),
                _ => return Err(Flaw::new(resource, "is neither this bucket nor a path in it")),
            }
        }
        if statement.resources.iter().any(|it| it == bucket) {
            rule.listed = listed_paths(&statement.conditions)?;
        }
        // A request for an object has no prefix, so it never meets the condition.
        if !statement.conditions.is_empty() {
            rule.objects.clear();
        }
        for pattern in &statement.actions {
            rule.add_action(pattern)?;
        }
        if rule.grantees.contains(&Grantee::Anyone)
            && rule
                .main
                .values()
                .any(|it| [Actions::PUT, Actions::DELETE].contains(it))
        {
            return Err(Flaw::new("*", "may only get and list; name the users who may write"));
        }
        Ok(rule)
    }

    fn paths(&self, action: &str) -> &[String] {
        if is_about_bucket(action) {
            &self.listed
        } else {
            &self.objects
        }
    }

    fn add_action(&mut self, pattern: &str) -> Result<(), Flaw> {
        let mut main: Vec<_> = MAIN
            .into_iter()
            .filter(|it| iam::matches_action(pattern, it.0))
            .collect();
        let mut lesser: Vec<_> = LESSER
            .into_iter()
            .filter(|it| iam::matches_action(pattern, it.0))
            .collect();
        if main.is_empty() && lesser.is_empty() {
            return Err(Flaw::new(
                pattern,
                "cannot be granted: a policy lets others only get, list, put and delete objects",
            ));
        }
        main.retain(|it| !self.paths(it.0).is_empty());
        lesser.retain(|it| !self.paths(it.0).is_empty());
        if main.is_empty() && lesser.is_empty() {
            return Err(Flaw::new(
                pattern,
                "does not apply to the Resource or the Condition of its statement",
            ));
        }
        self.main.extend(main);
        // A wildcard asks for whatever there is.
        if !pattern.contains(['*', '?']) {
            self.lesser.extend(lesser);
        }
        Ok(())
    }

    fn check_lesser(&self, grants: &[Grant]) -> Result<(), Flaw> {
        for (&name, &mains) in &self.lesser {
            let is_given = |grantee: &Grantee, path: &str| {
                let covers =
                    |own: &str| is_about_bucket(name) || own == path || (is_directory(own) && path.starts_with(own));
                grants.iter().any(|grant| {
                    (grant.grantee == Grantee::Anyone || grant.grantee == *grantee)
                        && mains.iter().any(|&main| grant.actions.contains(main))
                        && grant.path.as_deref().is_some_and(covers)
                })
            };
            if !self
                .grantees
                .iter()
                .all(|grantee| self.paths(name).iter().all(|path| is_given(grantee, path)))
            {
                return Err(Flaw::new(
                    name,
                    "needs the action that includes it: GetObject, ListBucket, PutObject or DeleteObject",
                ));
            }
        }
        Ok(())
    }
}

fn parse_grants(bucket: &str, text: &str) -> Result<Vec<Grant>, Flaw> {
    let rules: Vec<Rule> = iam::parse(text)?
        .iter()
        .map(|it| Rule::new(bucket, it))
        .collect::<Result<_, _>>()?;
    let pairs = rules
        .iter()
        .map(|it| it.grantees.len() * (it.listed.len() + it.objects.len()));
    if pairs.sum::<usize>() > PAIRS_MAX {
        return Err(Flaw::new(
            "Policy",
            "has too many principals and paths; name a role instead of its users",
        ));
    }
    let mut merged: BTreeMap<(&Grantee, &String), Actions> = BTreeMap::new();
    for rule in &rules {
        for (&name, &action) in &rule.main {
            for grantee in &rule.grantees {
                for path in rule.paths(name) {
                    let actions = merged.entry((grantee, path)).or_insert(Actions::NONE);
                    *actions = actions.union(action);
                }
            }
        }
    }
    let grants = merged.into_iter().map(|((grantee, path), actions)| Grant {
        grantee: grantee.clone(),
        actions,
        path: Some(path.clone()),
    });
    let mut grants: Vec<_> = grants.collect();
    grants.sort();
    rules.iter().try_for_each(|rule| rule.check_lesser(&grants))?;
    if grants.is_empty() {
        return Err(Flaw::new("Policy", "lets nobody get, list, put or delete objects"));
    }
    Ok(grants)
}

/// Sorted, with one grant for each grantee and path.
pub(super) fn compile(bucket: &str, text: &str) -> S3Result<Vec<Grant>> {
    parse_grants(bucket, text).map_err(|flaw| s3_error!(MalformedPolicy, "{}", echo::text(&flaw.to_string())))
}

/// A policy that compiles to these grants. Those of canned ACLs are left out.
pub(super) fn render(bucket: &str, grants: &[Grant]) -> String {
    let mut statements = Vec::new();
    for grant in grants {
        let Some(path) = &grant.path else { continue };
        let principal = match &grant.grantee {
            Grantee::Anyone => "*".to_owned(),
            Grantee::Subject(Subject::User(name)) => format!("arn:aws:iam::{ACCOUNT}:user/{name}"),
            Grantee::Subject(Subject::Role(name)) => format!("arn:aws:iam::{ACCOUNT}:role/{name}"),
            Grantee::Subject(Subject::Everyone) => continue,
        };
        let statement = |actions: &[String], rest: &str| {
            let resource = format!("{S3_ARN}{bucket}{rest}");
            json!({"Effect": "Allow", "Principal": {"AWS": [principal]}, "Action": actions, "Resource": [resource]})
        };
        let pattern = format!("{path}{}", if is_directory(path) { "*" } else { "" });
        let names = MAIN
            .iter()
            .filter(|it| grant.actions.contains(it.1))
            .map(|it| format!("s3:{}", it.0));
        let (on_bucket, on_objects): (Vec<String>, Vec<String>) = names.partition(|it| is_about_bucket(it));
        if !on_bucket.is_empty() {
            let mut listing = statement(&on_bucket, "");
            if !path.is_empty() {
                listing["Condition"] = json!({"StringLike": {"s3:prefix": [pattern]}});
            }
            statements.push(listing);
        }
        if !on_objects.is_empty() {
            statements.push(statement(&on_objects, &format!("/{pattern}")));
        }
    }
    json!({"Version": iam::VERSION, "Statement": statements}).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allow(who: &str, actions: &str, resources: &str, prefix: Option<&str>) -> S3Result<Vec<Grant>> {
        let all = |start: &str, words: &str| words.split(' ').map(|it| format!("{start}{it}")).collect::<Vec<_>>();
        let mut statement = json!({"Effect": "Allow", "Principal": {"AWS": who}, "Action": all("s3:", actions)});
        statement["Resource"] = json!(all(S3_ARN, resources));
        if let Some(prefix) = prefix {
            statement["Condition"] = json!({"StringLike": {"s3:prefix": prefix}});
        }
        compile("b", &json!({"Statement": statement}).to_string())
    }

    #[test]
    fn policies_become_grants_and_come_back() {
        let read = Actions::GET.union(Actions::LIST);
        for (who, names, resources, prefix, actions, path) in [
            ("*", "GetBucketLocation ListBucket GetObject", "b b/*", None, read, ""),
            ("*", "GetBucketLocation getobject", "b b/d/*", None, Actions::GET, "d/"),
            ("*", "Get* List*", "b/d/k", None, Actions::GET, "d/k"),
            ("bob", "*", "b b/*", Some("d/*"), Actions::LIST, "d/"),
            (
                "arn:aws:iam:::role/r",
                "Put* AbortMultipartUpload",
                "b/*",
                None,
                Actions::PUT,
                "",
            ),
        ] {
            let grants = allow(who, names, resources, prefix).unwrap();
            let got: Vec<_> = grants.iter().map(|it| (it.actions, it.path.as_deref())).collect();
            assert_eq!(got, [(actions, Some(path))], "{names}");
            assert_eq!(compile("b", &render("b", &grants)).unwrap(), grants);
        }
    }

    #[test]
    fn what_grants_cannot_express_is_refused() {
        for resource in ["b", "*", "bb/*", "b/", "b/d/", "b/d*", "b/*/k", "b/?", "b/../*", "b//*"] {
            assert!(allow("bob", "GetObject", resource, None).is_err(), "{resource}");
        }
        for (who, names, prefix) in [
            ("*", "*", None),
            ("arn:aws:iam::1:root", "GetObject", None),
            ("bob", "GetObject PutObjectTagging", None),
            ("*", "GetObject PutObjectAcl", None),
            ("bob", "GetObject", Some("d/*")),
            ("bob", "ListBucket", Some("d")),
            ("bob", "ListBucket", Some("")),
        ] {
            assert!(allow(who, names, "b b/*", prefix).is_err(), "{who} {names}");
        }
    }

    #[test]
    fn what_adds_nothing_is_accepted() {
        for names in [
            "PutObject PutObjectAcl",
            "GetObject GetObjectAcl ListMultipartUploadParts ListBucketMultipartUploads",
        ] {
            allow("bob", names, "b b/*", None).unwrap();
        }
        let listed = |values: [&str; 2]| {
            listed_paths(&[Condition {
                is_on_delimiter: false,
                has_wildcards: true,
                is_negated: false,
                values: values.map(str::to_owned).to_vec(),
            }])
        };
        assert_eq!(listed(["dir", "dir/*"]).unwrap(), ["dir/"]);
        assert_eq!(listed(["", "*"]).unwrap(), [""]);
        assert!(listed(["", "dir/*"]).is_err());
    }
}
