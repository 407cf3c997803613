//! Gateways with more clients, behind HAProxy, under floods, and killed.

use dfs_tests::DevCluster;

use super::gateway::GATEWAYS;
use super::long_script;

const BEHIND_HAPROXY: &str = r#"
gateway ONE; gateway TWO; gateway THREE; dfs s3 limit set unlimited
export FRONT=http://127.0.0.1:$(port)
sed -E "s/bind :8080/bind ${FRONT#*//}/; s/10.0.0.1:9000/${ONE#*//}/; s/10.0.0.2:9000/${TWO#*//}/; s/10.0.0.3:9000/${THREE#*//}/" \
    "$REPOSITORY/packaging/haproxy.cfg" > haproxy.cfg
haproxy -db -f haproxy.cfg > haproxy.log 2>&1 &
soon curl -fs $FRONT/_dfs/ready
mkdir -p tree/sub; seq 5000000 > tree/sub/numbers; for n in {1..200}; do echo $n > "tree/file $n"; done
export RCLONE_S3_PROVIDER=Other RCLONE_S3_ENV_AUTH=true RCLONE_S3_ENDPOINT=$FRONT RESTIC_PASSWORD=secret
rclone -q sync tree :s3:synced; rclone -q check tree :s3:synced; diff -r tree $M/synced
export RESTIC_REPOSITORY=s3:$FRONT/restic
restic -q init; restic -q backup tree; restic -q check --read-data; restic -q restore latest --target back; diff -r tree back/tree
restic -q forget --keep-last 1 --prune
boto <<'END'
s3 = client("alice", "FRONT")
def write(n):
    end = time.time() + 6
    while time.time() < end: s3.put_object(Bucket="synced", Key=f"busy{n}", Body=b"x" * 100_000)
subprocess.Popen("sleep 2; kill $THREE_pid", shell=True)
together(write, range(4))
END
wait $THREE_pid
echo "no request failed while a gateway stopped"
"#;

pub(super) const BAD_DAYS: &str = r#"
gateway ONE; gateway TWO; dfs s3 limit set unlimited
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=dfs -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem 2> /dev/null
gateway SECURE --tls-cert cert.pem --tls-key key.pem; SECURE=https${SECURE#http}
seq 3000000 > numbers; aws --endpoint-url $ONE s3 mb s3://days
aws --endpoint-url $SECURE --ca-bundle cert.pem s3 cp --quiet numbers s3://days/
curl -fs --cacert cert.pem -H "Authorization: Bearer $(dfs s3 token --as alice)" $SECURE/days/numbers | cmp - numbers
ulimit -n 20000
boto <<'END'
s3, two = client("alice"), client("alice", "TWO")
url = urllib.parse.urlparse(s3.generate_presigned_url("put_object", {"Bucket": "days", "Key": "numbers"}))
idle = [socket.create_connection((url.hostname, url.port)) for _ in range(10_000)]
s3.head_bucket(Bucket="days")
cut = socket.create_connection((url.hostname, url.port))
cut.sendall(f"PUT {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\nContent-Length: {1 << 30}\r\n\r\n".encode())
for _ in range(600): cut.sendall(bytes(1 << 20))
peak = int(open(f"/proc/{os.environ['ONE_pid']}/status").read().split("VmHWM:")[1].split()[0]) >> 10
print(peak, "MiB with 10,000 idle connections and a long PUT"); assert peak < 400
os.kill(int(os.environ["ONE_pid"]), 9)
same(two.get_object(Bucket="days", Key="numbers")["Body"].read(), open("numbers", "rb").read())
END
raised GATEWAY_DOWN
dfs gateway --listen ${ONE#*//} > /dev/null 2>&1 &
cleared GATEWAY_DOWN
"#;

const FLOOD: &str = r#"
gateway ONE; gateway TWO; gateway THREE
boto <<'END'
import http.client, multiprocessing
s3 = client("alice"); s3.create_bucket(Bucket="rates"); s3.put_object(Bucket="rates", Key="k", Body=b"x" * 4096)
def ask(user, at, seconds, pause):
    url = urllib.parse.urlparse(client(user, at).generate_presigned_url("get_object", {"Bucket": "rates", "Key": "k"}))
    connection, answers, end = http.client.HTTPConnection(url.netloc), [], time.time() + seconds
    while (begun := time.time()) < end:
        connection.request("GET", f"{url.path}?{url.query}"); answer = connection.getresponse(); answer.read()
        assert answer.status == 200 or (answer.status == 503 and answer.getheader("Retry-After")), answer.status
        answers.append((begun, answer.status, time.time() - begun)); time.sleep(pause)
    return answers
def p99():
    answers = ask("bob", "ONE", 20, .02)[1:]
    same({status for _, status, _ in answers}, {200})
    return sorted(took for *_, took in answers)[len(answers) * 99 // 100] * 1e3
def flood(results):
    for at in "ONE", "TWO", "THREE": client("alice", at)
    results.put(sum(together(lambda at: ask("alice", at, 26, 0), ["ONE", "TWO", "THREE"] * 16), []))
alone, context = p99(), multiprocessing.get_context("fork")
results = context.Queue(); context.Process(target=flood, args=(results,)).start(); time.sleep(4)
start, beside = time.time(), p99()
answers = [status for at, status, _ in results.get() if start <= at < start + 20]
print(f"{answers.count(200) / 20} of {len(answers) / 20} a second pass; the other user's p99: {alone:.1f} ms, then {beside:.1f}")
assert 90 <= answers.count(200) / 20 <= 110
END
"#;

const COMPLETION: &str = r#"
gateway ONE; dfs s3 limit set unlimited
boto <<'END'
s3, part = client("alice"), os.urandom(64 << 20)
s3.create_bucket(Bucket="large")
U = {"Bucket": "large", "Key": "k", "UploadId": s3.create_multipart_upload(Bucket="large", Key="k")["UploadId"]}
upload = lambda first: [{"PartNumber": n, "ETag": s3.upload_part(**U, PartNumber=n, Body=part)["ETag"]} for n in range(first, 81, 4)]
parts = sorted(sum(together(upload, range(1, 5)), []), key=lambda it: it["PartNumber"])
begun = time.time(); s3.complete_multipart_upload(**U, MultipartUpload={"Parts": parts})
print(f"5 GiB are completed in {time.time() - begun:.3f} s")
begun = time.time(); s3.copy_object(Bucket="large", Key="copy", CopySource="large/k")
print(f"and copied in {time.time() - begun:.3f} s")
same(s3.get_object(Bucket="large", Key="copy", Range=f"bytes=-{len(part)}")["Body"].read(), part)
END
"#;

fn play(text: &str) {
    let repository = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    long_script(
        &DevCluster::up_on_disk(),
        &format!("REPOSITORY='{repository}'{GATEWAYS}{text}"),
    );
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn rclone_and_restic_behind_haproxy() {
    play(BEHIND_HAPROXY);
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn tls_idle_connections_and_a_kill() {
    play(BAD_DAYS);
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn three_gateways_hold_one_rate() {
    play(FLOOD);
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn a_large_upload_is_completed_in_place() {
    play(COMPLETION);
}
