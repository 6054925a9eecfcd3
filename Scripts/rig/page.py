"""The page that nodes serve, in a real browser."""

import json
import shutil
from collections.abc import Callable
from typing import Any

from selenium import webdriver
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webelement import WebElement
from selenium.webdriver.support.select import Select

from .cluster import Node
from .processes import wait_until

CHROMIUM, DRIVER = shutil.which("chromium"), shutil.which("chromedriver")
#: Text that would run, if the page took it for markup.
HOSTILE = """<img src=x onerror="document.title='harmed'">"""
NEXT_CHANGE = """
const done = () => { observer.disconnect(); arguments[0](); };
const observer = new MutationObserver(done);
observer.observe(document, { subtree: true, childList: true, characterData: true, attributes: true });
setTimeout(done, 300);
"""


def address(node: Node) -> str:
    return f"http://{node.endpoint}/"


class Page:
    """What a person does with the page, and sees of it."""

    def __init__(self, browser: webdriver.Chrome, node: Node) -> None:
        self.browser = browser
        self.address = address(node)
        browser.get(self.address)

    def texts(self, selector: str) -> Any:
        """The texts of all elements that can be seen, read at one moment."""
        return self.browser.execute_script(
            "return [...document.querySelectorAll(arguments[0])]"
            ".filter((each) => each.checkVisibility()).map((each) => each.innerText ?? each.textContent)",
            selector,
        )

    def text(self, selector: str) -> str:
        return "\n".join(self.texts(selector))

    def wait(self, condition: Callable[[], object], what: str, seconds: float = 20) -> Any:
        """Checks the condition again when the document changes, because each check costs a round trip to the browser."""
        return wait_until(
            lambda: condition() or self.browser.execute_async_script(NEXT_CHANGE), seconds, f"the page shows {what}"
        )

    def advance_clock(self, seconds: float) -> None:
        self.browser.execute_script("const now = Date.now; Date.now = () => now() + arguments[0]", seconds * 1000)

    def element(self, selector: str) -> WebElement:
        return self.browser.find_element("css selector", selector)

    def click(self, selector: str) -> None:
        self.element(selector).click()

    def wait_done(self) -> None:
        self.wait(lambda: not self.texts("[aria-busy]"), "the statement's end")

    def run(self, statement: str) -> str:
        """Enters a statement and runs it; returns what the page says of it."""
        editor = self.element("#editor")
        # Each key takes several round trips to the browser, so only the last one is typed.
        self.browser.execute_script("arguments[0].value = arguments[1]", editor, statement[:-1])
        editor.send_keys(statement[-1], Keys.CONTROL, Keys.ENTER)
        self.wait_done()
        return self.text("#summary")

    def rows(self) -> Any:
        return self.browser.execute_script(
            "return [...document.querySelectorAll('#rows tbody tr')]"
            ".map((row) => [...row.cells].map((cell) => cell.innerText))"
        )

    def table(self, selector: str) -> list[dict[str, str]]:
        """The rows of a table, each as a dictionary from a column's heading to the first line of its cell."""
        heads, *rows = self.browser.execute_script(
            "return [...document.querySelector(arguments[0]).rows]"
            ".map((row) => [...row.cells].map((cell) => cell.innerText.split('\\n')[0]))",
            selector,
        )
        return [dict(zip(heads, row, strict=True)) for row in rows]

    def nodes(self, column: str) -> dict[int, str | None]:
        """A column of the table of nodes, by node ID."""
        return {int(row["Node"].split()[0]): row.get(column) for row in self.table("#members")}

    def rates(self) -> dict[str, str]:
        lines = [each.split("\n") for each in self.texts("#rates div")]
        return {line[0]: line[1] for line in lines}

    def mock(self, **responses: object) -> None:
        """Replaces the node's responses to some actions. With None, the action never responds."""
        self.browser.execute_script(
            """
            const responses = JSON.parse(arguments[0]);
            const real = (window.realFetch ??= window.fetch);
            window.fetch = async (address, options) => {
                const body = responses[JSON.parse(options.body).type];
                if (body === undefined) return real(address, options);
                return body === null ? new Promise(() => {}) : Response.json([{ body }]);
            };
            return import("./modules/monitor.js").then(({ refresh }) => refresh());
            """,
            json.dumps(responses),
        )

    def requested(self) -> list[str]:
        """The addresses that were asked for since the last time."""
        entries = self.browser.get_log("performance")
        messages = [json.loads(entry["message"])["message"] for entry in entries]
        return [
            each["params"]["request"]["url"]
            for each in messages
            if each["method"] == "Network.requestWillBeSent"
        ]


def choose(page: Page, **choices: str) -> None:
    for control, text in choices.items():
        Select(page.element(f"#plot-{control}")).select_by_visible_text(text)


def shapes(page: Page, kind: str) -> list[str | None]:
    return [each.get_attribute("d") for each in page.browser.find_elements("css selector", f"#plot .{kind}")]
