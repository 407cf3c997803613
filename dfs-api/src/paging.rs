//! Cuts lists into pages. A cursor is the key of a page's last entry, so additions and removals
//! between two pages make no other entry appear twice, or not at all.

use serde_json::Value;

use crate::fields::{Fields, invalid, text_of};
use crate::problem::Problem;

pub(crate) const USUAL: usize = 100;
pub(crate) const MAX: usize = 1_000;

#[derive(Debug)]
pub(crate) struct Page {
    pointer: &'static str,
    order: &'static [&'static str],
    after: Vec<u8>,
    limit: usize,
}

impl Page {
    /// Takes `limit` and `after` out of the fields. `None`: the answer has no list.
    pub(crate) fn take(order: &'static [&'static str], fields: &mut Fields) -> Result<Option<Self>, Problem> {
        let (pointer, order) = match order {
            [] => return Ok(None),
            [pointer, rest @ ..] if pointer.starts_with('/') => (*pointer, rest),
            _ => ("", order),
        };
        let mut take = |name| {
            fields
                .remove(name)
                .filter(|it| !it.is_null())
                .map(|it| text_of(name, &it))
                .transpose()
        };
        let limit = take("limit")?
            .map_or(Some(USUAL), |it| it.parse().ok())
            .filter(|it| (1..=MAX).contains(it));
        Ok(Some(Self {
            pointer,
            order,
            after: hex::decode(take("after")?.unwrap_or_default())
                .map_err(|_| invalid("after", "is not the `next` of a page"))?,
            limit: limit.ok_or_else(|| invalid("limit", "must be from 1 to 1000"))?,
        }))
    }

    fn key(&self, entry: &Value) -> Vec<u8> {
        let parts = self.order.iter().flat_map(|name| match entry[name].as_u64() {
            Some(number) => number.to_be_bytes().to_vec(),
            None => [entry[name].as_str().unwrap_or_default().as_bytes(), &[0]].concat(),
        });
        parts.collect()
    }

    /// Returns the cursor of the next page. Entries with one key stay together.
    pub(crate) fn cut(&self, answer: &mut Value) -> Option<String> {
        let all = answer.pointer_mut(self.pointer)?.as_array_mut()?;
        all.retain(|it| self.key(it) > self.after);
        all.sort_by_cached_key(|it| self.key(it));
        let last = self.key(all.get(self.limit - 1)?);
        let end = all.iter().position(|it| self.key(it) > last)?;
        all.truncate(end);
        Some(hex::encode(last))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pages_have_each_entry_once_while_their_reader_removes_some() {
        for limit in 1..8 {
            let mut all = vec![300, 2, 9, 10, 10, 10, 0];
            let (mut seen, mut after) = (Vec::new(), Some(String::new()));
            while after.is_some() {
                let page = Page::take(
                    &["id"],
                    json!({"limit": limit, "after": after}).as_object_mut().unwrap(),
                );
                let mut answer = all.iter().map(|id| json!({"id": id})).collect();
                after = page.unwrap().unwrap().cut(&mut answer);
                seen.extend(answer.as_array().unwrap().iter().map(|it| it["id"].as_u64().unwrap()));
                all.retain(|id| Some(id) != seen.last());
            }
            assert_eq!(seen, [0, 2, 9, 10, 10, 10, 300]);
        }
    }
}
