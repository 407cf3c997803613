//! Finds the columns of a user among those that other systems export, and reads their cells.

use dfs_common::wire::import::ImportedUser;
use dfs_common::{PrincipalName, Roster};

/// A message shows this much of a cell.
const SHOWN_CHARS: usize = 120;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Field {
    Name,
    Roles,
    Uid,
    Gid,
    Groups,
    Disabled,
    Enabled,
    /// The flags of an account in Active Directory.
    AccountControl,
}

/// `ACCOUNTDISABLE`, among those flags.
const ACCOUNT_DISABLED: u32 = 2;

/// The headings of each field, the best first, and its name in `--only`. A column `name` often has
/// what people call each other, and LDAP's `uid` is a name.
#[rustfmt::skip]
const HEADINGS: [(Field, &str, &[&str]); 8] = [
    (Field::Name, "name", &["username", "user", "login", "samaccountname", "userprincipalname", "name", "email", "emailaddress", "mail"]),
    (Field::Roles, "roles", &["roles", "role"]),
    (Field::Uid, "uid", &["uidnumber", "uid"]),
    (Field::Gid, "gid", &["gidnumber", "gid"]),
    (Field::Groups, "groups", &["groups", "group"]),
    (Field::Disabled, "disabled", &["disabled", "isdisabled", "suspended", "blocked", "locked", "blockcredential", "accountdisabled", "nsaccountlock", "islocked", "issuspended"]),
    (Field::Enabled, "disabled", &["enabled", "isenabled", "accountenabled", "active", "isactive", "state", "status", "accountstatus"]),
    (Field::AccountControl, "disabled", &["useraccountcontrol"]),
];

/// `User Name`, `user_name` and `userName` are one heading. Google adds remarks such as
/// `[READ ONLY]`.
fn normalized(heading: &str) -> String {
    let heading = heading.split_once(" [").map_or(heading, |(name, _)| name);
    let kept = heading.chars().filter(|it| it.is_alphanumeric());
    kept.flat_map(char::to_lowercase).collect()
}

fn shown(cell: &str) -> String {
    format!("{:?}", cell.chars().take(SHOWN_CHARS).collect::<String>())
}

/// What the command line says about columns.
#[derive(Debug, Default)]
pub(super) struct Choice {
    name: Option<String>,
    only: Option<Vec<String>>,
}

impl Choice {
    pub(super) fn new(name: Option<&str>, only: Option<&[String]>) -> Result<Self, String> {
        let only: Option<Vec<_>> = only.map(|all| {
            all.iter()
                .map(|it| normalized(it))
                .filter(|it| !it.is_empty())
                .collect()
        });
        let is_unknown = |word: &&String| HEADINGS.iter().all(|(_, known, _)| known != *word);
        if let Some(word) = only.iter().flatten().find(is_unknown) {
            return Err(format!(
                "--only: {word:?} is none of roles, uid, gid, groups and disabled"
            ));
        }
        let name = name.map(normalized);
        Ok(Self { name, only })
    }
}

/// The place of each field in a row.
#[derive(Debug)]
pub(super) struct Columns(Vec<(Field, usize)>);

impl Columns {
    pub(super) fn find<'a>(headings: impl Iterator<Item = &'a str>, choice: &Choice) -> Result<Self, String> {
        let headings: Vec<_> = headings.map(normalized).collect();
        let place = |wanted: &str| headings.iter().position(|it| it == wanted);
        let is_ldap = place("uidnumber").is_some();
        let has_address = ["city", "country", "zip"].iter().any(|it| place(it).is_some());
        let mut found = Vec::new();
        for (field, word, known) in HEADINGS {
            let is_wanted = choice.only.as_ref().is_none_or(|only| only.iter().any(|it| it == word));
            let (headings, most) = match (field, &choice.name) {
                (Field::Name, Some(name)) => (vec![name.as_str()], 1),
                (Field::Name, None) if is_ldap && place("uid").is_some() => (vec!["uid"], 1),
                (Field::Name, None) => (known.to_vec(), 1),
                _ if !is_wanted => continue,
                // Any of these columns can disable a user.
                (Field::Disabled | Field::Enabled, _) => (known.to_vec(), usize::MAX),
                _ => (known.to_vec(), 1),
            };
            // An address has a state too.
            let fits = |it: &&str| field != Field::Enabled || *it != "state" || !has_address;
            for at in headings.into_iter().filter(fits).filter_map(place).take(most) {
                if found.iter().all(|&(_, taken)| taken != at) {
                    found.push((field, at));
                }
            }
        }
        match (found.first(), &choice.name) {
            (Some((Field::Name, _)), _) => Ok(Self(found)),
            (_, Some(name)) => Err(format!("there is no column {name:?}")),
            (_, None) => Err("there is no column username, name or email; name one with --name-column".to_owned()),
        }
    }

    /// The headings that name no field, for a message. One of them may be misspelt.
    pub(super) fn ignored<'a>(&self, headings: impl Iterator<Item = &'a str>) -> Vec<String> {
        let is_ignored = |&(at, it): &(usize, &str)| !it.is_empty() && self.0.iter().all(|&(_, taken)| taken != at);
        let ignored = headings.enumerate().filter(is_ignored);
        ignored.map(|(_, heading)| shown(heading)).collect()
    }

    /// `cell` returns the text at a place, which is empty if the row has none.
    pub(super) fn read(&self, roster: &Roster, cell: impl Fn(usize) -> String) -> Result<ImportedUser, String> {
        let mut user: Option<ImportedUser> = None;
        for &(field, at) in &self.0 {
            let text = cell(at);
            let text = text.trim();
            let Some(user) = &mut user else {
                user = Some(ImportedUser::named(name(text)?));
                continue;
            };
            let wrong = |what: &str, why: String| format!("{}: its {what} {why}", user.name);
            let items = || {
                text.split([',', ';', '|', ' ', '\t', '\n', '\r'])
                    .filter(|it| !it.is_empty() && *it != "-")
            };
            match field {
                Field::Roles => {
                    let roles = items().map(|it| role(roster, it)).collect::<Result<_, _>>();
                    user.roles = Some(roles.map_err(|why| wrong("role", why))?);
                }
                Field::Groups => {
                    let groups = items().map(|it| gid(roster, it)).collect::<Result<_, _>>();
                    user.groups = Some(groups.map_err(|why| wrong("group", why))?);
                }
                _ if text.is_empty() => {}
                Field::Uid => user.uid = Some(number(text).map_err(|why| wrong("uid", why))?),
                Field::Gid => user.gid = Some(gid(roster, text).map_err(|why| wrong("group", why))?),
                Field::Disabled | Field::Enabled | Field::AccountControl => {
                    let disabled = is_disabled(field, text).map_err(|why| wrong("state", why))?;
                    user.disabled = Some(disabled || user.disabled == Some(true));
                }
                Field::Name => {}
            }
        }
        user.ok_or_else(|| "it has no name".to_owned())
    }
}

fn name(text: &str) -> Result<PrincipalName, String> {
    if text.is_empty() {
        return Err("it has no name".to_owned());
    }
    text.to_ascii_lowercase().parse().map_err(|_| {
        format!(
            "{} is neither an e-mail address nor up to 32 letters, digits and -_. that begin with a letter; see: \
             --name-column",
            shown(text)
        )
    })
}

/// A spreadsheet may write a whole number as `1001.0`.
fn number(text: &str) -> Result<u32, String> {
    let whole = text.strip_suffix(".0").unwrap_or(text);
    whole
        .parse()
        .map_err(|_| format!("{} is no number below 2^32", shown(text)))
}

fn role(roster: &Roster, text: &str) -> Result<PrincipalName, String> {
    let found = text.to_ascii_lowercase().parse().ok().filter(|it| roster.has_role(it));
    found.ok_or_else(|| format!("{} does not exist; see: dfs role add, or --only", shown(text)))
}

fn gid(roster: &Roster, text: &str) -> Result<u32, String> {
    let named = || {
        roster
            .present_groups()
            .find(|(name, _)| name.as_str().eq_ignore_ascii_case(text))
    };
    let found = number(text).ok().or_else(|| named().map(|(_, group)| group.gid));
    found.ok_or_else(|| format!("{} does not exist; see: dfs group add, or --only", shown(text)))
}

fn is_disabled(field: Field, text: &str) -> Result<bool, String> {
    if field == Field::AccountControl {
        return number(text).map(|flags| flags & ACCOUNT_DISABLED != 0);
    }
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "1" => Ok(field == Field::Disabled),
        "false" | "f" | "no" | "n" | "0" => Ok(field == Field::Enabled),
        "disabled" | "inactive" | "suspended" | "blocked" | "archived" | "deprovisioned" | "staged" | "locked_out"
        | "locked" | "terminated" | "deactivated" | "deleted" => Ok(true),
        "enabled" | "active" | "provisioned" | "recovery" | "password_expired" => Ok(false),
        _ => Err(format!(
            "{} is unknown; write enabled or disabled, or see: --only",
            shown(text)
        )),
    }
}
