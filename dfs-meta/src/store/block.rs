//! Neighbouring rows in one value of sled. Pure.
//!
//! sled keeps about 400 bytes in memory for every eight of its values, and a start reads each. So
//! rows are packed into *blocks*, which are stored under the key of their last row.
//!
//! ```text
//! (bytes shared with the key before u8 | further key bytes u8 | value length u16 | key | value)*
//! ```

use dfs_namespace::store::Row;

/// A change of one row writes its whole block, so blocks are no larger than this.
pub(super) const BLOCK_BYTES: usize = 1 << 10;

const ROW_HEADER_BYTES: usize = 4;

fn shared_bytes(before: &[u8], key: &[u8]) -> usize {
    before.iter().zip(key).take_while(|(old, new)| old == new).count()
}

/// What each row takes after the one before. A row with a long key fits into no block.
fn sizes(rows: &[Row]) -> impl Iterator<Item = usize> {
    let keys_before = std::iter::once(&[][..]).chain(rows.iter().map(|row| &row.0[..]));
    rows.iter().zip(keys_before).map(|((key, value), before)| {
        if key.len() > usize::from(u8::MAX) {
            return BLOCK_BYTES + 1;
        }
        ROW_HEADER_BYTES + key.len() - shared_bytes(before, key) + value.len()
    })
}

/// Whether these rows should join the next block.
pub(super) fn is_underfull(rows: &[Row]) -> bool {
    !rows.is_empty() && sizes(rows).sum::<usize>() < BLOCK_BYTES / 4
}

/// Divides rows into blocks of similar sizes. A row that is larger than a block stays alone.
pub(super) fn divide(mut rows: &[Row]) -> impl Iterator<Item = &[Row]> {
    std::iter::from_fn(move || {
        // Two blocks ahead are enough to see whether the last one would be nearly empty.
        let (mut total, mut ends) = (0, Vec::new());
        for size in sizes(rows).take_while(|&size| size <= BLOCK_BYTES) {
            total += size;
            ends.push(total);
            if total > 2 * BLOCK_BYTES {
                break;
            }
        }
        let wanted = if total <= BLOCK_BYTES {
            total
        } else {
            total.div_ceil(2).min(BLOCK_BYTES)
        };
        rows.split_off(..ends.partition_point(|&end| end <= wanted).max(1))
    })
}

/// The rows must be a part that [`divide`] has returned.
pub(super) fn encode(rows: &[Row]) -> Vec<u8> {
    let (mut out, mut before) = (Vec::with_capacity(BLOCK_BYTES), &[][..]);
    for (key, value) in rows {
        let shared = shared_bytes(before, key);
        out.extend([shared as u8, (key.len() - shared) as u8]);
        out.extend((value.len() as u16).to_le_bytes());
        out.extend_from_slice(&key[shared..]);
        out.extend_from_slice(value);
        before = key;
    }
    out
}

/// Passes each key and value to `visit`. `None`: these bytes are no block.
pub(super) fn decode(mut bytes: &[u8], mut visit: impl FnMut(&[u8], &[u8])) -> Option<()> {
    let mut key = Vec::with_capacity(64);
    while !bytes.is_empty() {
        let (&[shared, further, low, high], rest) = bytes.split_first_chunk()?;
        bytes = rest;
        key.truncate(shared.into());
        key.extend_from_slice(bytes.split_off(..usize::from(further))?);
        visit(&key, bytes.split_off(..usize::from(u16::from_le_bytes([low, high])))?);
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(lengths: impl IntoIterator<Item = usize>) -> Vec<Row> {
        let numbered = (0_u16..).zip(lengths);
        numbered
            .map(|(n, length)| (n.to_be_bytes().into(), vec![7; length]))
            .collect()
    }

    #[test]
    fn the_bytes_are_as_documented() {
        let (rows, mut found) = (rows([1, 0]), Vec::new());
        let bytes = encode(&rows);
        assert_eq!(bytes, [0, 2, 1, 0, 0, 0, 7, 1, 1, 0, 0, 1]);
        decode(&bytes, |key, value| found.push((key.to_vec(), value.to_vec()))).unwrap();
        assert_eq!(found, rows);
        let is_whole = |end: &usize| decode(&bytes[..*end], |_, _| ()).is_some();
        assert_eq!((0..bytes.len()).filter(is_whole).collect::<Vec<_>>(), [0, 7]);
    }

    #[test]
    fn blocks_are_full_or_halved_and_large_rows_stay_alone() {
        let lengths = |rows: &[Row]| divide(rows).map(<[Row]>::len).collect::<Vec<_>>();
        assert_eq!(lengths(&rows([95; 10])), [10]);
        assert_eq!(lengths(&rows([95; 11])), [5, 6]);
        assert_eq!(lengths(&rows([95; 41])), [10, 10, 10, 5, 6]);
        assert_eq!(lengths(&rows([1, 1, 5_000, 70_000, 1, 1])), [2, 1, 1, 2]);
        assert_eq!(lengths(&[(vec![1], vec![]), (vec![1; 256], vec![])]), [1, 1]);
    }
}
