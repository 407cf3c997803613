//! Users log in with a passphrase, or at an identity provider.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};

use dfs_tests::process::dfs_binary;
use dfs_tests::{DevCluster, Finished, Running, dfs, run_in, shell};

use super::{audited, eventually, refused, text};

const PASSPHRASE: &str = "correct horse battery";

fn typing(passphrase: &str, arguments: &str) -> Finished {
    let line = format!("echo '{passphrase}' | {} {arguments}", dfs_binary().display());
    run_in(Path::new("/"), &line)
}

fn address(cluster: &DevCluster) -> String {
    let status = cluster
        .admin(&["cert", "status", "-o", "json"])
        .expect_ok("cert status");
    let status: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
    status["address"].as_str().unwrap().to_owned()
}

#[test]
fn a_passphrase_gives_a_mount_and_guessing_is_limited_and_audited() {
    let mut cluster = DevCluster::up();
    let (home, config, address) = (cluster.local().join("home"), cluster.config(), address(&cluster));
    shell(&format!("chmod 777 {}", cluster.mount.display()));
    for name in ["alice", "bob"] {
        let _ = cluster.admin(&["user", "add", name]).expect_ok("user add");
        let set = format!("user passphrase {name} --cluster {}", config.display());
        refused(&typing("short", &set), "10 to");
        let _ = typing(PASSPHRASE, &set).expect_ok("user passphrase");
    }
    let log_in = |name: &str, passphrase: &str| {
        typing(
            passphrase,
            &format!("login {address} --user {name} --home {}", home.display()),
        )
    };
    refused(&log_in("nobody", PASSPHRASE), "the user or the passphrase is wrong");
    for _ in 0..5 {
        refused(&log_in("bob", "a wrong guess"), "the user or the passphrase is wrong");
    }
    refused(&log_in("bob", PASSPHRASE), "too many attempts");
    audited(&cluster, &["log-in as bob from 127.0.0.1", "is wrong"]);

    let _ = log_in("alice", PASSPHRASE).expect_ok("login");
    audited(&cluster, &["alice", "log-in", "by passphrase"]);
    let own = home.join("cluster.toml");
    let who = dfs(["whoami", "--cluster", text(&own)]).expect_ok("whoami").stdout;
    assert!(who.starts_with("alice (client-1000), a user"), "{who}");
    let mount = cluster.mount_as(&home);
    fs::write(mount.join("hers"), "content").unwrap();
    assert_eq!(fs::metadata(cluster.mount.join("hers")).unwrap().uid(), 100_000);
    let found = format!(
        "grep -rlF '{PASSPHRASE}' {0}/log {0}/nodes/keys-?/data/raft || true",
        cluster.data.display()
    );
    assert_eq!(shell(&found), "");

    let _ = cluster.admin(&["cert", "revoke", "alice"]).expect_ok("cert revoke");
    eventually("the mount to fail", || fs::read(mount.join("hers")).is_err());
    let _ = log_in("alice", PASSPHRASE).expect_ok("another login");
    eventually("the mount to go on", || fs::read(mount.join("hers")).is_ok());
    let _ = cluster.admin(&["user", "disable", "alice"]).expect_ok("user disable");
    refused(&log_in("alice", PASSPHRASE), "disabled");
    let _ = dfs(["logout", "--home", text(&home)]).expect_ok("logout");
    assert!(!home.join("credentials/key.pem").exists());
    refused(&dfs(["login", "--home", text(&home)]), "no identity provider");
}

/// Its pages for development accept any name with any password. It wants a secret and PKCE, and its
/// token endpoint goes through every passing fault once for each log-in.
const PROVIDER: &str = "
import Provider from 'oidc-provider';
import { createHash } from 'node:crypto';
const port = process.argv[2];
const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [{ client_id: 'dfs', client_secret: 'a secret+/', response_types: [], redirect_uris: [],
              grant_types: ['urn:ietf:params:oauth:grant-type:device_code'] }],
  features: { deviceFlow: { enabled: true } },
});
let [begun, polls, challenge, slowed] = [0, 0, '', 0];
const refuse = (ctx, status, error) => { ctx.status = status; ctx.body = { error }; };
provider.use(async (ctx, next) => {
  if (ctx.path == '/device/auth') {
    if (++begun == 1) return refuse(ctx, 503, 'away');
    await next();
    [polls, challenge] = [0, ctx.oidc.body.code_challenge];
  } else if (ctx.path == '/token') {
    if (++polls == 1) return refuse(ctx, 503, 'away');
    if (polls == 2) { slowed = Date.now(); return refuse(ctx, 400, 'slow_down'); }
    if (Date.now() - slowed < 9000) return refuse(ctx, 400, 'slow_down_was_ignored');
    await next();
    const shown = createHash('sha256').update(ctx.oidc.body.code_verifier).digest('base64url');
    if (shown != challenge) return refuse(ctx, 400, 'wrong_verifier');
    await new Promise(done => setTimeout(done, 17000));
  } else await next();
});
provider.listen(port, '127.0.0.1');
";

/// Submits each form of the provider, as a person in a browser would.
const BROWSER: &str = r#"
import re, sys, urllib.parse, urllib.request
url, code, who = sys.argv[1:]
browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(), urllib.request.ProxyHandler({}))
page = browser.open(url).read().decode()
while form := re.search(r'<form[^>]*action="([^"]+)"', page):
    fields = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page))
    fields.update(user_code=code, login=who, password="any")
    page = browser.open(urllib.parse.urljoin(url, form[1]), urllib.parse.urlencode(fields).encode()).read().decode()
assert "Success" in page, page
"#;

#[test]
#[ignore = "long: cargo xtask long access"]
fn a_real_provider_vouches_for_a_user() {
    let mut cluster = DevCluster::up();
    let (local, address) = (cluster.local(), address(&cluster));
    let _ = run_in(&local, "npm install --prefix . oidc-provider@9").expect_ok("oidc-provider from npm");
    fs::write(local.join("provider.mjs"), PROVIDER).unwrap();
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let mut node = Command::new("node");
    let _provider = Running::start(node.current_dir(&local).args(["provider.mjs", &port.to_string()]));
    let issuer = format!("http://127.0.0.1:{port}");
    eventually("the provider", || cluster.admin(&["user", "provider", &issuer]).ok());
    let _ = cluster.admin(&["user", "add", "alice"]).expect_ok("user add");
    let _ = cluster
        .admin(&["user", "subject", "alice", "a-17"])
        .expect_ok("user subject");

    let home = local.join("home");
    // That text is the provider's `error_description`.
    refused(
        &dfs(["login", &address, "--home", text(&home)]),
        "client authentication failed",
    );
    fs::write(local.join("secret"), "a secret+/\r\n").unwrap();
    let _ = cluster
        .admin(&[
            "user",
            "provider",
            &issuer,
            "--client-secret",
            text(&local.join("secret")),
        ])
        .expect_ok("user provider");
    let log_in = |subject: &str| {
        let mut login = Command::new(dfs_binary());
        login.args(["login", &address, "--home", text(&home)]);
        let mut login = login.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut prompt = String::new();
        BufReader::new(login.stdout.as_mut().unwrap())
            .read_line(&mut prompt)
            .unwrap();
        let words: Vec<_> = prompt.split_whitespace().collect();
        let browse = ["-c", BROWSER, words[1], words[words.len() - 1], subject];
        let _ = dfs_tests::run(Command::new("python3").args(browse)).expect_ok("the browser");
        let ended = login.wait_with_output().unwrap();
        String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap()
    };
    let said = log_in("stranger");
    assert!(said.contains("no user is subject \"stranger\""), "{said}");
    let said = log_in("a-17");
    assert!(said.contains("You are alice"), "{said}");
    audited(&cluster, &["alice", "log-in", "a-17"]);
    fs::write(cluster.mount.join("file"), "content").unwrap();
    assert_eq!(
        fs::read_to_string(cluster.mount_as(&home).join("file")).unwrap(),
        "content"
    );
}
