//! Roles, groups and services from the command line, and the explanations of `dfs acl explain`.

use std::fs;

use dfs_tests::{DevCluster, dfs, shell};

use super::{admin, admin_fails, soon, text};

#[test]
fn roles_groups_and_services_are_managed_and_mounts_notice() {
    let mut cluster = DevCluster::up();
    let file = cluster.mount.join("file");
    shell(&format!(
        "echo x > {0}; chown 1:90000 {0}; chmod 640 {0}",
        file.display()
    ));
    admin_fails(&cluster, "service add ci --role builder", "there is no role builder");
    let set = || dfs(["acl", "set", text(&file), "role:builder=read"]);
    assert!(set().stderr.contains("a role that does not exist"));
    admin(&cluster, "role add builder");
    admin(&cluster, "group add staff");
    let _ = set().expect_ok("acl set");
    admin(&cluster, "service add ci --role builder --group staff");
    admin_fails(&cluster, "user subject ci x", "does not log in");
    admin_fails(&cluster, "user disable ci", "dfs service");
    let home = cluster.local().join("ci");
    let _ = dfs(["join", &admin(&cluster, "service token ci"), text(&home)]).expect_ok("join");
    let mount = cluster.mount_as(&home);
    let reads = || fs::read(mount.join("file")).is_ok();
    for (noun, name) in [("role", "builder"), ("group", "staff")] {
        soon("access", reads);
        admin(&cluster, &format!("{noun} disable {name}"));
        soon("a refusal", || !reads());
        admin(&cluster, &format!("{noun} enable {name}"));
        admin_fails(&cluster, &format!("{noun} remove {name}"), "ci still has");
        assert!(admin(&cluster, &format!("{noun} show {name}")).contains("members      ci"));
    }
    let shown = admin(&cluster, "service show ci");
    assert!(shown.contains("staff") && shown.contains(text(&mount)), "{shown}");
    admin(&cluster, "service set ci --role");
    admin(&cluster, "role remove builder");
    admin(&cluster, "service remove ci");
    assert!(!reads());
    admin_fails(&cluster, "user add ci", "never used again");
    assert!(admin(&cluster, "service list").contains("no services"));

    admin(&cluster, "user add alice --role admin");
    for verb in ["disable alice", "remove alice", "set alice --role analyst"] {
        admin_fails(
            &cluster,
            &format!("user {verb}"),
            "the last enabled user with the role admin",
        );
    }
    admin(&cluster, "user add bob --role admin");
    admin(&cluster, "user remove alice");
    let trail = admin(&cluster, "audit search --user admin-1");
    for action in ["add-role", "set-group", "remove-user", "REFUSED"] {
        assert!(trail.contains(action), "{action}: {trail}");
    }
}

#[test]
fn each_explanation_is_one_sentence_that_names_the_rule() {
    let cluster = DevCluster::up();
    let mount = cluster.mount.display();
    shell(&format!(
        "set -e; cd {mount}; mkdir -m 700 private; touch plain listed closed private/file; chmod 666 listed closed private/file; chmod 644 plain"
    ));
    for line in [
        "user add ann --role admin",
        "user add eve --role engineer",
        "user add max --role engineer --role analyst",
        "user add bob --role engineer",
        "user add pat",
        "user add old --role engineer",
        "user disable old",
        "host add farm --uids 1000-1999 --role analyst",
    ] {
        admin(&cluster, line);
    }
    let list = "role:engineer role:analyst user:bob=none everyone=read";
    for line in [
        format!("acl set {mount}/listed {list}"),
        format!("acl set {mount}/closed role:analyst"),
    ] {
        let _ = dfs(line.split(' ')).expect_ok(&line);
    }
    for (user, path, says) in [
        (
            "eve",
            "plain",
            "there is no access list, and the permission bits allow r--",
        ),
        ("ann", "closed", "the role admin may do everything"),
        ("eve", "listed", "grants the role engineer read,write"),
        ("max", "listed", "grants the roles analyst and engineer read,write"),
        ("bob", "listed", "grants the user none"),
        ("pat", "listed", "grants everyone read"),
        ("pat", "closed", "has no entry for the user"),
        ("old", "listed", "the user is disabled"),
        ("eve", "private/file", "private does not let them through"),
        ("farm", "closed", "grants the role analyst read"),
    ] {
        let said = admin(&cluster, &format!("acl explain {mount}/{path} --as {user}"));
        print!("{said}");
        assert!(said.contains(says) && said.lines().count() == 1, "{said}");
        assert_eq!(
            said.contains("do nothing"),
            ["bob", "old"].contains(&user) || says.contains("no entry") || says.contains("through")
        );
    }
}
