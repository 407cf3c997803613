#!/usr/bin/env bash
# TLS idle connections and a kill.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

gateway ONE; gateway TWO; dfs s3 limit set unlimited
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=dfs -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem 2> /dev/null
gateway SECURE --tls-cert cert.pem --tls-key key.pem; SECURE=https${SECURE#http}
seq 3000000 > numbers; aws --endpoint-url "$ONE" s3 mb s3://days
aws --endpoint-url "$SECURE" --ca-bundle cert.pem s3 cp --quiet numbers s3://days/
curl -fs --cacert cert.pem -H "Authorization: Bearer $(dfs s3 token --as alice)" "$SECURE/days/numbers" | cmp - numbers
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
dfs gateway --listen "${ONE#*//}" > /dev/null 2>&1 &
cleared GATEWAY_DOWN
