"""The web console by HTTP. With "browser" and a directory for screenshots, also in Chromium."""
import re, urllib.error, urllib.parse, urllib.request
from cluster import *

dfs(f"volume create {MOUNT}/projects --bytes 1M")
for size in (300_000, 4 << 20):
    try:
        write(f"{MOUNT}/projects/<script>{size}", size)
    except OSError:
        pass
console = start(DFS, "console", "--listen", "127.0.0.1:0", stdout=subprocess.PIPE)
addresses = [console.stdout.readline().split()[-1] for _ in range(2)]
BASE = addresses[0].split("/?")[0]
nobody, admin, viewer = (urllib.request.build_opener(urllib.request.HTTPCookieProcessor()) for _ in range(3))
admin.open(addresses[0])
viewer.open(addresses[1])


def fetch(who, page, **form):
    try:
        answer = who.open(f"{BASE}/{page}", urllib.parse.urlencode(form).encode() or None)
    except urllib.error.HTTPError as error:
        answer = error
    assert "default-src 'none'" in answer.headers["Content-Security-Policy"]
    return answer.status, answer.read().decode()


PAGES = re.findall(r'<a href="/(\w+)"', fetch(viewer, "overview")[1].split("</nav>")[0])
assert len(PAGES) == 19 and fetch(nobody, "overview")[0] == fetch(nobody, "?token=guess")[0] == 401
for page in PAGES:
    status, html = fetch(viewer, page)
    assert status == 200 and '<p class="bad">' not in html and "<script>" not in html, html
    assert 'method="post"' not in html, html
assert "&#60;script" in fetch(viewer, "audit")[1] and "QuotaExceeded" in fetch(viewer, "traces")[1]
assert viewer.open(f"{BASE}/nodes/live").readline().startswith(b"data:")

token, command = re.search(r'name="token" value="(\w+)"', fetch(admin, "nodes")[1])[1], "node maintenance storage-2"
actions = lambda: [it for it in ask("audit search --user admin-1") if "aintenance" in json.dumps(it)]
assert fetch(viewer, "nodes", token=token, command=command)[0] == 403
assert fetch(admin, "nodes", token="guess", command=command)[0] == 403
assert fetch(admin, "nodes", token=token, command="node remove storage-2")[0] == 400
assert not actions()
assert "Done:" in fetch(admin, "nodes", token=token, command=command)[1]
dfs(command + " --end")
dfs(command)
by_console, _, by_hand = ({key: it.get(key) for key in ("by", "action", "detail")} for it in actions())
print("console:", by_console, "\ncommand:", by_hand)
assert by_console == by_hand


def fill_and_break():
    """Gives each page something to show. Then storage-4 is down, and storage-3 is being repaired."""
    for name in ("ana", "ben"):
        dfs(f"user add {name} --to {LOCAL}/{name} --role engineer")
    dfs(f"volume create {MOUNT}/research --bytes 20G --owner ana")
    dfs(f"volume create {MOUNT}/builds --bytes 100M")
    write(f"{MOUNT}/builds/image", 93 << 20)
    dfs(f"quota set {MOUNT}/research --user ben --bytes 5G")
    dfs(f"acl set {MOUNT}/research role:engineer=read")
    dfs(f"snapshot create {MOUNT}/research --name before-import")
    dfs(f"volume create dfs:/{'a-department-with-a-long-name/' * 4}results --bytes 1G")
    dfs(f"snapshot create dfs:/{'a-department-with-a-long-name/' * 4}results")
    dfs("resync pause")
    dev("kill storage-3")
    for number in range(60):
        write(f"{MOUNT}/research/part-{number}", (1 + number % 7) << 20)
        time.sleep(0.5)
    dev("start storage-3")
    until("the repair", lambda: ask("status")["resyncs"])
    dev("kill storage-4")


if "browser" in sys.argv:
    subprocess.run("pip install -q --target py selenium && npm pack -s axe-core && tar xf axe-*", shell=True, check=True)
    sys.path.append("py")
    from selenium import webdriver

    options = webdriver.ChromeOptions()
    for argument in ("--headless", "--no-sandbox"):
        options.add_argument(argument)
    browser = webdriver.Chrome(options, webdriver.ChromeService("/usr/bin/chromedriver"))
    atexit.register(browser.quit)
    browser.get(addresses[0])
    fill_and_break()
    with open("package/axe.min.js") as file:
        axe = file.read()
    for width, scheme in [(1920, "light"), (360, "dark"), (1920, "dark"), (360, "light"), (1280, "light")]:
        size = {"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": False}
        browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
        feature = {"name": "prefers-color-scheme", "value": scheme}
        browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [feature]})
        for page in PAGES:
            browser.get(f"{BASE}/{page}")
            browser.save_screenshot(f"{sys.argv[-1]}/console-{page}-{width}-{scheme}.png")
            found = browser.execute_async_script(axe + ";axe.run().then(it => arguments[0](it.violations))")
            assert not found, (page, width, scheme, found)
            assert browser.execute_script("return document.documentElement.scrollWidth") <= width, page
            cut = "return [...document.querySelectorAll('.wide')].some(it => it.scrollWidth > it.clientWidth)"
            assert width < 1280 or not browser.execute_script(cut), (page, width)
    print(f"axe-core: no finding on {len(PAGES)} pages, at three widths, light and dark")

    browser.get(f"{BASE}/nodes")
    wanted = command + " --end"
    for _ in range(60):
        if browser.switch_to.active_element.text == "End maintenance":
            break
        webdriver.ActionChains(browser).send_keys(webdriver.Keys.TAB).perform()
    webdriver.ActionChains(browser).send_keys(webdriver.Keys.ENTER).perform()
    until("the button", lambda: f"Done: dfs {wanted}" in browser.page_source)
    assert ">down<" in browser.page_source
    dev("start storage-4")
    until("the live page", lambda: ">down<" not in browser.page_source)
    print("a button works by keyboard, and the page follows the cluster")
