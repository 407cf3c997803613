//! Makes the arguments of a command from a fixed template and from what people have typed.
//!
//! Invariant: a value becomes one argument, or the value of the option that the template names. It
//! never becomes an option, and no shell sees it.
//!
//! | word | the value |
//! |---|---|
//! | `{key}` | is required |
//! | `--option={key}` | may be empty, which drops the option; `{key!}` requires it |
//! | `{key}s` | is a number that gets a unit |
//! | `{key*}` | is a list, with spaces between its items |
//! | `{/key}` | is a path in the cluster |
//! | `{<key}` | is a passphrase, which is never shown |

const VALUE_MAX_BYTES: usize = 4096;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Word {
    Text(String),
    /// It begins with a slash, and has no `..`.
    Path(String),
    Secret(String),
}

impl Word {
    pub(crate) fn of(line: &str) -> Vec<Self> {
        line.split(' ').map(|word| Self::Text(word.to_owned())).collect()
    }

    /// For people, who may paste it into a shell.
    pub(crate) fn line(words: &[Self]) -> String {
        let is_plain = |it: char| it.is_alphanumeric() || "-_=/.,:@%+".contains(it);
        let shown = words.iter().filter_map(|word| match word {
            Self::Text(text) => Some(text.clone()),
            Self::Path(path) => Some(format!("dfs:{path}")),
            Self::Secret(_) => None,
        });
        let shown = shown.map(|text| {
            if text.chars().all(is_plain) {
                text
            } else {
                format!("'{}'", text.replace('\'', r"'\''"))
            }
        });
        shown.collect::<Vec<_>>().join(" ")
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FieldError {
    #[error("the field \"{0}\" is empty")]
    Missing(&'static str),
    #[error("the field \"{0}\" {1}")]
    Wrong(&'static str, &'static str),
}

/// What precedes the placeholder of a word, the placeholder, and its key.
fn placeholder(word: &'static str) -> Option<(&'static str, &'static str, &'static str)> {
    let (option, inner) = word.rsplit_once('}')?.0.split_once('{')?;
    Some((option, inner, inner.trim_matches(['/', '<', '*', '!'])))
}

pub(crate) fn keys(template: &'static str) -> impl Iterator<Item = &'static str> {
    template.split(' ').filter_map(placeholder).map(|(.., key)| key)
}

pub(crate) fn fill(template: &'static str, value_of: impl Fn(&str) -> String) -> Result<Vec<Word>, FieldError> {
    let mut words = Vec::new();
    for word in template.split(' ') {
        let Some((option, inner, key)) = placeholder(word) else {
            words.push(Word::Text(word.to_owned()));
            continue;
        };
        let typed = value_of(key);
        // Spaces belong to a passphrase and to the end of a name.
        let value = if inner.starts_with(['<', '/']) {
            &typed
        } else {
            typed.trim()
        };
        if value.len() > VALUE_MAX_BYTES || value.contains(['\0', '\n']) {
            return Err(FieldError::Wrong(key, "must be one line of at most 4,096 bytes"));
        } else if value.is_empty() && (option.is_empty() || inner.ends_with('!')) {
            return Err(FieldError::Missing(key));
        } else if inner.starts_with('<') {
            words.push(Word::Secret(value.to_owned()));
        } else if inner.starts_with('/') {
            if value.split('/').any(|name| name == "..") {
                return Err(FieldError::Wrong(key, "must not contain .."));
            }
            words.push(Word::Path(format!("/{}", value.trim_start().trim_start_matches('/'))));
        } else {
            // The entries of an access list have commas of their own.
            let is_between = |it: char| it.is_whitespace() || (it == ',' && !option.is_empty());
            let items = value.split(|it| is_between(it) && inner.contains('*'));
            let unit = word.rsplit_once('}').map_or("", |(_, unit)| unit);
            for item in items.filter(|item| !item.is_empty()) {
                if option.is_empty() && item.starts_with('-') {
                    return Err(FieldError::Wrong(key, "must not begin with a hyphen"));
                }
                words.push(Word::Text(format!("{option}{item}{unit}")));
            }
        }
    }
    Ok(words)
}

/// The values in a line that has them in the places of the template's placeholders.
pub(crate) fn values_in<'l>(template: &'static str, line: &'l str) -> Option<Vec<(&'static str, &'l str)>> {
    let (patterns, words): (Vec<_>, Vec<_>) = (template.split(' ').collect(), line.split(' ').collect());
    let pairs = patterns.iter().zip(&words).filter(|(pattern, word)| pattern != word);
    let values = pairs.map(|(pattern, word)| {
        let (option, inner, key) = placeholder(pattern)?;
        (option.is_empty() && inner == key && !word.starts_with('{')).then_some((key, *word))
    });
    values.collect::<Option<_>>().filter(|_| patterns.len() == words.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(template: &'static str, value: &str) -> Result<Vec<Word>, FieldError> {
        fill(template, |_| value.to_owned())
    }

    #[test]
    fn what_people_type_stays_a_value() {
        let text = |words: &[&str]| Ok(words.iter().map(|it| Word::Text((*it).to_owned())).collect());
        assert_eq!(filled("add {name}", " a b;$(c) "), text(&["add", "a b;$(c)"]));
        assert_eq!(
            filled("add --for={time}", "--cluster=x"),
            text(&["add", "--for=--cluster=x"])
        );
        assert_eq!(filled("add --for={time}", " "), text(&["add"]));
        assert_eq!(filled("--role={roles*}", "a,  b"), text(&["--role=a", "--role=b"]));
        assert_eq!(filled("{/path}", "-v/ü "), Ok(vec![Word::Path("/-v/ü ".into())]));
        assert_eq!(Word::line(&filled("add {name}", "a b's").unwrap()), r"add 'a b'\''s'");
        for (template, value) in [
            ("{name}", "--help"),
            ("{entries*}", "a -R"),
            ("{/path}", "a/../.."),
            ("{name}", ""),
            ("--as={user!}", ""),
            ("{<passphrase}", "a\nb"),
        ] {
            assert!(filled(template, value).is_err(), "{template} {value}");
        }
    }
}
