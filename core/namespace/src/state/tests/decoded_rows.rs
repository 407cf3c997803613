//! The overlay's caches never show a row that was replaced, deleted or discarded.

use std::collections::BTreeMap;

use proptest::prelude::*;

use crate::store::{self, Batch, MemoryStore, Overlay, Store};

proptest! {
    #[test]
    fn decoded_rows_equal_a_map(steps in proptest::collection::vec((0_u8..8, 0_u8..3, any::<u32>()), 1..80)) {
        let (base, mut batch) = (MemoryStore::default(), Batch::default());
        batch.put(vec![0], store::encode(&7_u32).unwrap());
        base.commit(batch).unwrap();
        let mut kept = BTreeMap::from([(0_u8, 7_u32)]);
        let (mut rows, mut current) = (Overlay::new(&base), kept.clone());
        for (kind, key, value) in steps {
            match kind {
                0 | 1 => {
                    rows.put(vec![key], store::encode(&value).unwrap());
                    current.insert(key, value);
                }
                2 => {
                    rows.delete(vec![key]);
                    current.remove(&key);
                }
                3 => {
                    rows.keep();
                    kept.clone_from(&current);
                }
                4 => {
                    rows.discard();
                    current.clone_from(&kept);
                }
                _ => {
                    let found: Option<u32> = store::get_often(&rows, &[key]).unwrap();
                    prop_assert_eq!(found, current.get(&key).copied());
                }
            }
        }
    }
}
