"""Chromium submits upload forms and follows links, from the pages of a site on another port."""

import html
import json
import os
import shutil
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from botocore.session import Session
from gateway import connection_options, strict_client
from selenium import webdriver
from selenium.webdriver.support.wait import WebDriverWait

BUCKET = f"{os.environ['ONE']}/photos"
PAGES, IMAGE = Path("site"), Path("my café.png").absolute()
s3 = strict_client()


class QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


def start_site():
    PAGES.mkdir()
    (PAGES / "done.html").write_text("<h1>Thank you</h1>")
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(QuietHandler, directory=PAGES))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def start_browser():
    options = webdriver.ChromeOptions()
    for name in "headless no-sandbox no-proxy-server disable-background-networking disable-component-update".split():
        options.add_argument(f"--{name}")
    options.add_argument("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
    driver = shutil.which("chromedriver")
    assert driver, "chromedriver is not installed"
    return webdriver.Chrome(options, webdriver.ChromeService(driver))


def show(markup):
    name = f"{os.urandom(8).hex()}.html"
    (PAGES / name).write_text(f"<!doctype html><meta charset=utf-8>{markup}")
    browser.get(f"{site}/{name}")


def click(tag):
    """Returns the status of the page that the click leads to."""
    before = browser.current_url
    browser.find_element("tag name", tag).click()
    is_loaded = "return location.href != arguments[0] && document.readyState == 'complete'"
    WebDriverWait(browser, 30, 0.1).until(lambda _: browser.execute_script(is_loaded, before))
    return browser.execute_script("return performance.getEntriesByType('navigation')[0].responseStatus")


def submit_form(signer, prefix, max_bytes, **fields):
    fields |= {"Content-Type": "image/png", "success_action_redirect": f"{site}/done.html"}
    conditions = [["content-length-range", 1, max_bytes], *({name: value} for name, value in fields.items())]
    form = signer.generate_presigned_post("photos", prefix + "/${filename}", fields, conditions)
    inputs = "".join(
        f'<input type=hidden name="{name}" value="{html.escape(value)}">' for name, value in form["fields"].items()
    )
    # As in AWS's example, the button has a name, so a field follows the file.
    inputs += "<input type=file name=file><button name=submit value=Upload>Upload</button>"
    show(f'<form method=post enctype=multipart/form-data action="{form["url"]}">{inputs}</form>')
    browser.find_element("name", "file").send_keys(str(IMAGE))
    return click("button")


def upload(signer, prefix, **fields):
    key = f"{prefix}/{IMAGE.name}"
    assert submit_form(signer, prefix, 1 << 20, **fields) == 200, browser.page_source
    target = urlsplit(browser.current_url)
    assert (target.path, parse_qs(target.query)["key"]) == ("/done.html", [key]), target
    stored = s3.get_object(Bucket="photos", Key=key)
    assert (stored["ContentType"], stored["Body"].read()) == ("image/png", IMAGE.read_bytes())
    return key


def shows_image():
    return browser.execute_script("return document.images[0]?.naturalWidth > 0")


def check_link(url, status):
    show(f'<a href="{html.escape(url)}">Open</a><img src="{html.escape(url)}">')
    assert shows_image() == (status == 200), url
    assert click("a") == status, url
    assert shows_image() if status == 200 else "AccessDenied" in browser.page_source, url


site = start_site()
with start_browser() as browser:
    show("<h1>A picture</h1>")
    browser.save_screenshot(IMAGE)
    s3.create_bucket(Bucket="photos")
    # By default, botocore signs forms and links with Signature Version 2.
    default = Session().create_client("s3", **connection_options())
    for prefix, signer in ("v4", s3), ("default", default):
        key = upload(signer, prefix)
        check_link(f"{BUCKET}/{key}", 403)
        check_link(signer.generate_presigned_url("get_object", {"Bucket": "photos", "Key": key}), 200)
    assert submit_form(s3, "too-large", 10) == 400, browser.page_source
    assert "Contents" not in s3.list_objects_v2(Bucket="photos", Prefix="too-large/")

    allow = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/public/*"}
    s3.put_bucket_policy(Bucket="photos", Policy=json.dumps({"Version": "2012-10-17", "Statement": [allow]}))
    check_link(f"{BUCKET}/{upload(s3, 'public')}", 200)
    check_link(f"{BUCKET}/{upload(s3, 'private')}", 403)
    check_link(f"{BUCKET}/{upload(s3, 'by-acl', acl='public-read')}", 200)
    print(f"forms and links work in Chromium {browser.capabilities['browserVersion']}")
