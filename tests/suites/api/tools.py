"""Public tools read the description: one generates a client, and one searches for wrong answers."""

import importlib
import json
import os
import subprocess
import sys
from pathlib import Path

from cluster import LOCAL, ask, dfs
from served import ADMIN, DESCRIPTION, PASSPHRASE, PORT, REPOSITORIES

URL, TOKEN = f"https://127.0.0.1:{PORT}", dfs("api token").strip()
Path("openapi.json").write_text(json.dumps(DESCRIPTION))
os.environ |= {"PYTHONPATH": f"{LOCAL}/py", "PATH": f"{LOCAL}/py/bin:{os.environ['PATH']}"}
for line in (
    "pip install -q --target py schemathesis openapi-python-client",
    "openapi-python-client generate --path openapi.json --meta none --output-path py/made --fail-on-warning",
):
    subprocess.run(line.split(), check=True)
sys.path.insert(0, "py")
client = importlib.import_module("made").AuthenticatedClient(URL, TOKEN, verify_ssl=ADMIN.context)


def call(operation, **fields):
    body = getattr(importlib.import_module("made.models"), operation.title().replace("_", "") + "Body")(**fields)
    answer = importlib.import_module(f"made.api.{operation.split('_')[0]}.{operation}").sync(client=client, body=body)
    while getattr(answer, "state", None) == "running":
        answer = importlib.import_module("made.api.jobs.jobs_show").sync(answer.id, client=client, wait=60)
    assert not getattr(answer, "error", None), answer
    return answer.result


assert call("user_add", name="acme").uid >= 100_000
call("volume_create", path="/acme", bytes_="1G", owner="acme")
assert ask("volume list")[0]["limit_bytes"] == 1 << 30
assert call("s3_key_add", user="acme").secret_key
assert call("snapshot_create", path="/acme", name="first").name == "first"
call("backup_init", url=REPOSITORIES, passphrase=PASSPHRASE)
assert call("backup_create", path="/acme", to=REPOSITORIES, passphrase=PASSPHRASE)["path"] == "/acme"
call("node_drain", name="storage-4", wait=True)
assert not ask("node show storage-4")["chains"]

# Half of the values name things that exist, so that it gets past the first check.
Path("schemathesis.toml").write_text(
    """
dictionaries.paths.values = ["/", "/acme", "/new"]
dictionaries.names.values = ["acme", "first", "engineer", "storage-4"]
[parameters]
"query.path" = { dictionary = "paths", probability = 0.5 }
"body.path" = { dictionary = "paths", probability = 0.5 }
"query.name" = { dictionary = "names", probability = 0.5 }
"body.name" = { dictionary = "names", probability = 0.5 }
"""
)
checks = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"
line = f"schemathesis run openapi.json --url {URL} --tls-verify chain --max-examples 15 --seed 1 --request-timeout 100"
line += f" --workers 2 --phases coverage,fuzzing --checks {checks},unsupported_method"
subprocess.run([*line.split(), "-H", f"Authorization: Bearer {TOKEN}"], check=True)
