//! Other libraries verify the cluster's tokens, and `dfs token verify` verifies theirs.

use std::fs;

use dfs_tests::{DevCluster, dfs, run_in};

/// Each program verifies `ours` with `keys`, and signs the same claims with a key of its own.
const PYJWT: &str = r#"
import json, jwt
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
token = open("ours").read().strip()
key = jwt.PyJWKSet.from_json(open("keys").read())[jwt.get_unverified_header(token)["kid"]]
cluster = open("audience").read()
claims = jwt.decode(token, key.key, algorithms=["EdDSA"], audience=cluster, issuer=cluster, leeway=5)
own = Ed25519PrivateKey.generate()
public = jwt.algorithms.OKPAlgorithm.to_jwk(own.public_key(), as_dict=True)
json.dump({"keys": [{**public, "kid": "k"}]}, open("their-keys", "w"))
open("theirs", "w").write(jwt.encode(claims, own, algorithm="EdDSA", headers={"kid": "k"}))
"#;

const JOSERFC: &str = r#"
import json
from joserfc import jwk, jwt
keys = jwk.KeySet.import_key_set(json.load(open("keys")))
claims = jwt.decode(open("ours").read().strip(), keys, algorithms=["EdDSA"]).claims
jwt.JWTClaimsRegistry(leeway=5, aud={"essential": True, "value": open("audience").read()}).validate(claims)
own = jwk.OKPKey.generate_key("Ed25519", {"kid": "k"})
json.dump({"keys": [own.as_dict(private=False)]}, open("their-keys", "w"))
open("theirs", "w").write(jwt.encode({"alg": "EdDSA", "kid": "k"}, claims, own, algorithms=["EdDSA"]))
"#;

const JOSE: &str = "
import fs from 'fs';
import * as jose from 'jose';
const read = (name) => fs.readFileSync(name, 'utf8').trim();
const wanted = { algorithms: ['EdDSA'], audience: read('audience'), issuer: read('audience'), clockTolerance: 5 };
const { payload } = await jose.jwtVerify(read('ours'), jose.createLocalJWKSet(JSON.parse(read('keys'))), wanted);
const own = await jose.generateKeyPair('EdDSA');
fs.writeFileSync('their-keys', JSON.stringify({ keys: [{ ...(await jose.exportJWK(own.publicKey)), kid: 'k' }] }));
const header = { alg: 'EdDSA', kid: 'k' };
fs.writeFileSync('theirs', await new jose.SignJWT(payload).setProtectedHeader(header).sign(own.privateKey));
";

#[test]
#[ignore = "long: cargo xtask long access"]
fn tokens_pass_between_dfs_and_three_other_libraries() {
    let mut cluster = DevCluster::up();
    let local = cluster.local();
    let install = "python3 -m pip install -q --target py 'pyjwt[crypto]' joserfc && npm install --prefix . jose";
    let _ = run_in(&local, install).expect_ok("the libraries");
    let alice = cluster.add_user("alice", &["--role", "admin"]);
    let mount = cluster.mount_as(&alice);
    let issue = [
        "token",
        "issue",
        mount.to_str().unwrap(),
        "--permissions",
        "read",
        "--for",
        "1h",
    ];
    fs::write(local.join("ours"), dfs(issue).expect_ok("token issue").stdout).unwrap();
    fs::write(
        local.join("keys"),
        cluster.admin(&["token", "keys"]).expect_ok("token keys").stdout,
    )
    .unwrap();
    let verify = |token: &str, keys: &str| {
        let [token, keys] = [token, keys].map(|name| local.join(name).display().to_string());
        dfs(["token", "verify", &token, "--keys", &keys])
    };
    let claims = verify("ours", "keys").expect_ok("token verify").stdout;
    let parsed: serde_json::Value = serde_json::from_str(&claims).unwrap();
    fs::write(local.join("audience"), parsed["aud"].as_str().unwrap()).unwrap();
    for (run, name, program) in [
        ("PYTHONPATH=py python3", "one.py", PYJWT),
        ("PYTHONPATH=py python3", "two.py", JOSERFC),
        ("node", "three.mjs", JOSE),
    ] {
        fs::write(local.join(name), program).unwrap();
        let _ = run_in(&local, &format!("rm -f theirs; {run} {name}")).expect_ok(name);
        assert_eq!(verify("theirs", "their-keys").expect_ok(name).stdout, claims);
        assert!(!verify("theirs", "keys").ok());
    }
}
