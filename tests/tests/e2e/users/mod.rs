//! Users of the cluster do what permission bits and access lists allow, and nothing else, whatever
//! their machines send.

mod attacks;
mod holds;
mod hostile;
mod hosts;
mod matrix;
mod principals;
mod revoking;

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, dfs, shell, step};

fn mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

fn refused<T: std::fmt::Debug>(result: std::io::Result<T>) -> bool {
    result.is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied)
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Runs an administrator's command, whose arguments contain no spaces.
#[track_caller]
fn admin(cluster: &DevCluster, line: &str) -> String {
    cluster
        .admin(&line.split(' ').collect::<Vec<_>>())
        .expect_ok(line)
        .stdout
}

#[track_caller]
fn admin_fails(cluster: &DevCluster, line: &str, why: &str) {
    let done = cluster.admin(&line.split(' ').collect::<Vec<_>>());
    assert!(
        !done.ok() && done.stderr.contains(why) && done.stderr.lines().count() == 1,
        "{line}: {done:?}"
    );
}

#[track_caller]
fn soon(what: &str, mut is_done: impl FnMut() -> bool) {
    let until = Instant::now() + Duration::from_secs(5);
    while !is_done() {
        assert!(Instant::now() < until, "waited for {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn users_work_with_ordinary_tools_where_they_may() {
    let mut cluster = DevCluster::up();
    let host = cluster.mount.clone();
    let (open, project) = (host.join("open"), host.join("project"));
    fs::create_dir(&open).unwrap();
    mode(&open, 0o1777);
    fs::create_dir_all(project.join("old")).unwrap();
    fs::write(project.join("old/plan"), "secret").unwrap();
    mode(&project, 0o777);
    let alice = cluster.add_user("alice", &["--role", "engineer"]);
    let bob = cluster.add_user("bob", &["--role", "analyst"]);
    let (alice, bob) = (cluster.mount_as(&alice), cluster.mount_as(&bob));

    shell(&step("users-work", &[&alice.join("open").display()]));
    let made = fs::metadata(open.join("work/a")).unwrap();
    assert!(made.uid() >= 100_000 && made.len() > 1_000_000, "{made:?}");
    assert_eq!(fs::read_to_string(bob.join("open/work/d/7")).unwrap(), "7\n");
    assert!(refused(fs::write(bob.join("open/work/d/7"), "x")));
    assert!(refused(fs::remove_dir_all(bob.join("open/work"))));

    // Permission bits allow both users everything here, until there is an access list.
    assert_eq!(fs::read_to_string(bob.join("project/old/plan")).unwrap(), "secret");
    let path = project.to_str().unwrap();
    let set = dfs(["acl", "set", path, "role:engineer=read,write", "role:analyst=none"]);
    let _ = set.expect_ok("acl set");
    fs::write(alice.join("project/new"), "by alice").unwrap();
    assert_eq!(fs::read_to_string(alice.join("project/old/plan")).unwrap(), "secret");
    assert!(
        refused(fs::remove_file(alice.join("project/new"))),
        "the list does not say delete"
    );
    let until = Instant::now() + Duration::from_secs(1);
    while fs::read(bob.join("project/old/plan")).is_ok() {
        assert!(Instant::now() < until, "bob still reads what was open to him");
    }
    for result in [
        fs::read(bob.join("project/new")).map(drop),
        fs::read_dir(bob.join("project"))
            .and_then(Iterator::collect::<Result<Vec<_>, _>>)
            .map(drop),
        fs::write(bob.join("project/b"), "x"),
    ] {
        assert!(refused(result));
    }
    let explain = |user: &str, path: &Path| {
        let explained = cluster.admin(&["acl", "explain", path.to_str().unwrap(), "--as", user]);
        explained.expect_ok("acl explain").stdout
    };
    let plan = project.join("old/plan");
    assert!(
        explain("alice", &plan).contains("alice may read"),
        "{}",
        explain("alice", &plan)
    );
    assert!(
        explain("bob", &plan).contains("bob may do nothing with"),
        "{}",
        explain("bob", &plan)
    );
    let _ = dfs(["acl", "remove", path]).expect_ok("acl remove");
    let read_again = || fs::read_to_string(bob.join("project/old/plan"));
    let until = Instant::now() + Duration::from_secs(2);
    while read_again().is_err() && Instant::now() < until {}
    assert_eq!(read_again().unwrap(), "secret");
}

#[test]
fn a_list_reaches_files_that_move_while_it_is_set_or_come_without_one() {
    let cluster = DevCluster::up();
    let tree = cluster.mount.join("tree");
    for directory in ["p", "q"] {
        fs::create_dir_all(tree.join(directory)).unwrap();
        for number in 0..30 {
            fs::write(tree.join(format!("{directory}/{directory}{number}")), "").unwrap();
        }
    }
    let has_list = |path: &str| admin(&cluster, &format!("acl get {}/{path}", tree.display())).contains("everyone=");
    let set =
        |more: &[&str]| drop(dfs([&["acl", "set", text(&tree), "everyone=read"], more].concat()).expect_ok("acl set"));
    std::thread::scope(|scope| {
        let setting = scope.spawn(|| set(&[]));
        while !has_list(".") && !setting.is_finished() {}
        for number in 0..10 {
            for (from, to) in [("p", "q"), ("q", "p")] {
                let name = format!("{from}{number}");
                fs::rename(tree.join(from).join(&name), tree.join(to).join(&name)).unwrap();
            }
        }
    });
    assert!((0..10).all(|number| has_list(&format!("p/q{number}")) && has_list(&format!("q/p{number}"))));
    fs::write(cluster.mount.join("late"), "").unwrap();
    fs::rename(cluster.mount.join("late"), tree.join("late")).unwrap();
    assert!(!has_list("late"));
    set(&["-R"]);
    assert!(has_list("late"));
}
