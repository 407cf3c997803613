//! Which extended attributes a user of the cluster sees.

use dfs_common::ErrorCode;
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead, XattrMode};

use super::TOP;
use super::access::{add, attributes, open_session, owned, user};
use crate::testing::Bench;

#[test]
fn trusted_attributes_are_hidden_even_from_the_user_who_owns_the_file() {
    let mut bench = Bench::new();
    let inode = bench.create(TOP, "file").unwrap().inode;
    attributes(&mut bench, inode, owned(0o600)).unwrap();
    for name in ["trusted.secret", "user.colour"] {
        bench.set_xattr(inode, name, b"blue", XattrMode::Create).unwrap();
    }
    let list = NamespaceRead::ListXattr { inode };
    let get = |name: &str| NamespaceRead::GetXattr {
        inode,
        name: name.into(),
    };
    let value = Ok(NamespaceAnswer::Xattr(b"blue".to_vec()));
    assert!(matches!(bench.read(list.clone()), Ok(NamespaceAnswer::XattrNames(names)) if names.len() == 2));
    assert_eq!(bench.read(get("trusted.secret")), value);

    let alice = add(&mut bench, user("alice", &[]));
    bench.session = open_session(&mut bench, alice);
    let visible = vec![b"user.colour".to_vec()];
    assert_eq!(bench.read(list), Ok(NamespaceAnswer::XattrNames(visible)));
    assert_eq!(bench.read(get("user.colour")), value);
    assert_eq!(bench.read(get("trusted.secret")), Err(ErrorCode::NoAttribute));
}
