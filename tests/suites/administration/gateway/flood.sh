#!/usr/bin/env bash
# Three gateways hold one rate.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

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
