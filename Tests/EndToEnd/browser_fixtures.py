"""Fixtures for the tests of the page, which are in several folders."""

import os
from urllib.parse import urlsplit

import pytest
from rig.page import CHROMIUM, DRIVER, Page
from selenium import webdriver

ARGUMENTS = ["--headless=new", "--no-sandbox", "--disable-dev-shm-usage", "--disable-gpu"]
# The names of other sites lead to the tests' own servers.
ARGUMENTS += ["--host-resolver-rules=MAP *.test 127.0.0.1", "--no-proxy-server"]
# These features start renderer processes for each navigation and for the toolbar, which doubles the browser's CPU time.
DISABLED_FEATURES = [
    *("BackForwardCache", "ProactivelySwapBrowsingInstance", "RenderDocument", "SpareRendererForSitePerProcess"),
    *("InitialWebUI", "PreloadTopChromeWebUI", "WebUIReloadButton"),
    *("WebUIOmniboxPopup", "WebUIOmniboxAimPopup", "WebUIOmniboxFullPopup"),
]
ARGUMENTS += [f"--disable-features={','.join(DISABLED_FEATURES)}", "--disable-software-rasterizer"]


@pytest.fixture(scope="module")
def browser(tmp_path_factory):
    if not (CHROMIUM and DRIVER):
        pytest.skip("needs Chromium and its driver")
    options = webdriver.ChromeOptions()
    options.binary_location = CHROMIUM
    for argument in ARGUMENTS:
        options.add_argument(argument)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
    # Chromium leaves files behind.
    environment = {**os.environ, "TMPDIR": str(tmp_path_factory.mktemp("browser"))}
    service = webdriver.ChromeService(DRIVER, env=environment)
    running = webdriver.Chrome(options=options, service=service)
    yield running
    running.quit()


@pytest.fixture
def open_page(browser):
    """Opens nodes' pages. In the end, none has asked anybody but its node, nor tried what its policy forbids."""
    pages = []

    def opened(node):
        pages.append(Page(browser, node))
        return pages[-1]

    for log in ("performance", "browser"):
        browser.get_log(log)
    yield opened
    # So that it asks for nothing while the next test begins.
    browser.get("about:blank")
    requested = [urlsplit(each) for each in pages[0].requested()]
    own = {urlsplit(page.address).netloc for page in pages}
    assert {each.netloc for each in requested if each.scheme not in ("data", "about")} == own
    messages = [entry["message"] for entry in browser.get_log("browser")]
    faults = ("Content Security Policy", "Uncaught")
    assert not [each for each in messages if any(fault in each for fault in faults)]
