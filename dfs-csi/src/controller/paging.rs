//! Pages of a list. A token is the last id of its page, so it holds while entries come and go.

use crate::messages::List;
use crate::status::{Answer, Code};

const AFTER: &str = "after:";

/// `all` is sorted by id. `describe` may leave entries out. Returns the next token too.
pub(super) fn page<T, E>(
    all: impl IntoIterator<Item = (String, T)>,
    asked: &List,
    mut describe: impl FnMut(T) -> Answer<Option<E>>,
) -> Answer<(Vec<E>, String)> {
    let most =
        usize::try_from(asked.max_entries).map_err(|_| Code::InvalidArgument.because("max_entries is negative"))?;
    let after = match asked.starting_token.as_str() {
        "" => Some(""),
        token => token.strip_prefix(AFTER),
    };
    let after = after.ok_or_else(|| Code::Aborted.because("the token is not of this list"))?;
    let (mut entries, mut last) = (Vec::new(), String::new());
    for (id, item) in all.into_iter().filter(|(id, _)| id.as_str() > after) {
        let Some(entry) = describe(item)? else { continue };
        if most > 0 && entries.len() == most {
            return Ok((entries, format!("{AFTER}{last}")));
        }
        entries.push(entry);
        last = id;
    }
    Ok((entries, String::new()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(ids: &str, max_entries: i32, token: &str) -> Answer<(String, String)> {
        let asked = List {
            max_entries,
            starting_token: token.into(),
            ..List::default()
        };
        let all = ids.chars().map(|id| (id.to_string(), id));
        let (entries, next) = page(all, &asked, |id| Ok((id != 'c').then_some(id)))?;
        Ok((entries.into_iter().collect(), next))
    }

    #[test]
    fn pages_are_full_and_skip_nothing_when_entries_go() {
        let (first, token) = ask("abcdef", 2, "").unwrap();
        let (second, token) = ask("cdef", 2, &token).unwrap();
        assert_eq!((first.as_str(), second.as_str()), ("ab", "de"));
        assert_eq!(ask("f", 2, &token).unwrap(), ("f".into(), String::new()));
        assert_eq!(ask("abc", 2, "").unwrap(), ("ab".into(), String::new()));
        assert_eq!(ask("abcd", 0, "").unwrap().0, "abd");
        assert_eq!(ask("a", 0, "7").unwrap_err().code, Code::Aborted);
        assert_eq!(ask("a", -1, "").unwrap_err().code, Code::InvalidArgument);
    }
}
