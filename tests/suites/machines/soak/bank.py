"""Sends payments, and checks the accounts, the receipts and their feed: bank.py [STOP PAYMENTS]

Without arguments it only checks. Receipts that are booked here are removed, so the bank does not grow.
"""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

BANK, LEDGER, EVENTS = Path("mnt/bank"), Path("ledger.json"), Path("events")
RATE, SECONDS = 4, 40
FEED_PATIENCE_SECONDS = 120


def await_events(receipts: "list[Path]") -> None:
    missing, end = {f"/{it.relative_to('mnt')}" for it in receipts}, time.monotonic() + FEED_PATIENCE_SECONDS
    while missing:
        files = sorted(EVENTS.glob("*.jsonl"))
        for line in (line for file in files[-2:] for line in file.read_text().split("\n")[:-1]):
            event = json.loads(line)
            if event["event"] == "gap":
                sys.exit(f"the feed has a gap: {line}")
            missing.discard(event["path"])
        if missing and time.monotonic() > end:
            sys.exit(f"the feed lacks {sorted(missing)[:9]}")
        time.sleep(1 if missing else 0)


def book(acknowledged: int) -> None:
    ledger = json.loads(LEDGER.read_text()) if LEDGER.exists() else {"cents": [1_000_000] * 100, "booked": []}
    receipts = list(BANK.glob("receipts/*/*"))
    new = [it for it in receipts if str(it) not in ledger["booked"]]
    if len(new) < acknowledged:
        sys.exit(f"{acknowledged} payments were acknowledged, and {len(new)} have a receipt")
    for receipt in new:
        payment = json.loads(receipt.read_text())
        ledger["cents"][payment["from"]] -= payment["cents"]
        ledger["cents"][payment["to"]] += payment["cents"]
    found = [int((BANK / f"accounts/{account}").read_text()) for account in range(100)]
    if found != ledger["cents"]:
        sys.exit(f"the accounts hold {found}, and their receipts give {ledger['cents']}")
    await_events(new)
    LEDGER.with_suffix(".new").write_text(json.dumps({**ledger, "booked": [str(it) for it in receipts]}))
    LEDGER.with_suffix(".new").replace(LEDGER)
    for receipt in receipts:
        receipt.unlink()


def run(stop: Path, program: str) -> None:
    paid = refused = 0
    environment = {**os.environ, "TOKEN": Path("token").read_text().strip()}
    while not stop.exists():
        load = [program, "load", "127.0.0.1:8000", f"--rate={RATE}", f"--seconds={SECONDS}", "--no-retry"]
        count = int(subprocess.check_output(load, env=environment).split()[0])
        paid, refused = paid + count, refused + RATE * SECONDS - count
        book(count)
    print(f"payments: {paid} are paid and booked, and {refused} were refused")


if __name__ == "__main__":
    if sys.argv[1:]:
        run(Path(sys.argv[1]), sys.argv[2])
    else:
        book(0)
        print("the accounts agree with their receipts")
