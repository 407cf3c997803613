//! The sealed rows of one batch in one buffer, which is also their form in the redo record. Pure.
//!
//! ```text
//! (key length u32 | key | value length u32 | value)*
//! ```
//! A deletion has the value length `u32::MAX` and no value.

const DELETION: u32 = u32::MAX;

/// A key and its new value. `None`: the row is deleted.
pub(super) type Write<'a> = (&'a [u8], Option<&'a [u8]>);

#[derive(Debug, Default)]
pub(super) struct Writes(Vec<u8>);

impl Writes {
    pub(super) fn with_capacity(bytes: usize) -> Self {
        Self(Vec::with_capacity(bytes))
    }

    pub(super) fn push(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.0.extend_from_slice(&(key.len() as u32).to_le_bytes());
        self.0.extend_from_slice(key);
        let length = value.map_or(DELETION, |value| value.len() as u32);
        self.0.extend_from_slice(&length.to_le_bytes());
        self.0.extend_from_slice(value.unwrap_or_default());
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// The writes in these bytes, up to the first one that is cut off.
pub(super) fn decode(mut bytes: &[u8]) -> impl Iterator<Item = Write<'_>> {
    std::iter::from_fn(move || {
        let (length, rest) = bytes.split_first_chunk()?;
        let (key, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        let (length, mut rest) = rest.split_first_chunk()?;
        let value = match u32::from_le_bytes(*length) {
            DELETION => None,
            length => Some(rest.split_off(..length as usize)?),
        };
        bytes = rest;
        Some((key, value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROWS: [Write<'_>; 3] = [(b"a", Some(b"12")), (b"bc", None), (b"d", Some(b""))];
    const BYTES: &[u8] = b"\x01\0\0\0a\x02\0\0\x0012\x02\0\0\0bc\xff\xff\xff\xff\x01\0\0\0d\0\0\0\0";

    #[test]
    fn the_bytes_are_as_documented() {
        let mut writes = Writes::default();
        for (key, value) in ROWS {
            writes.push(key, value);
        }
        assert_eq!(writes.as_bytes(), BYTES);
        assert_eq!(decode(BYTES).collect::<Vec<_>>(), ROWS);
    }

    #[test]
    fn a_record_that_is_cut_off_yields_only_whole_writes() {
        for end in 0..BYTES.len() {
            let found: Vec<_> = decode(&BYTES[..end]).collect();
            assert_eq!(found, ROWS[..found.len().min(2)]);
        }
    }
}
