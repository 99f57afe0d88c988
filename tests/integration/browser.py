"""A cluster with its dashboard, and a real browser that somebody uses it with."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, ConsoleMessage, Error, Page, StorageState, expect, sync_playwright

from tests.integration import steady_chromium
from tests.integration.harness import Running, World, eventually

CHROMIUM = steady_chromium.CHROMIUM
#: Milliseconds for what a page is to show.
_PATIENCE_MS = 30_000


@contextmanager
def chromium() -> Iterator[Browser]:
    """Start a browser that asks nothing of the network by itself."""
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=steady_chromium.__file__, args=["--no-sandbox"])
        try:
            yield browser
        finally:
            browser.close()


def button(page: Page, name: str) -> None:
    page.get_by_role("button", name=name, exact=True).click()


def save_and_deploy(page: Page) -> None:
    """Confirm a change and wait until the app's file is saved too; the page shows the change before that."""
    button(page, "Save and deploy")
    expect(page.get_by_role("region", name="Confirm the change")).to_have_count(0)


class Editor:
    """The editor for files on a page."""

    def __init__(self, page: Page) -> None:
        self.box = page.locator(".CodeMirror")
        self._page = page

    def fill(self, text: str) -> None:
        """Replace the text, as a user does by pasting."""
        self.box.click()
        self._page.keyboard.press("Control+A")
        self._page.keyboard.insert_text(text) if text else self._page.keyboard.press("Delete")
        self.wait_for(text)

    def wait_for(self, text: str) -> None:
        with suppress(AssertionError):
            eventually(lambda: self.text == text, "the text")
        assert self.text == text, f"the editor has {self.text!r}"

    @property
    def text(self) -> str:
        return self.box.evaluate("box => box.CodeMirror.getValue()")


class Site:
    """A place that serves the dashboard, and the session that its address began."""

    def __init__(self, browser: Browser, address: str, headers: dict[str, str] | None = None) -> None:
        self._browser = browser
        #: What something in front of the place would add to each request.
        self._headers = headers
        self.address = address
        self.place = address.partition("#")[0]
        self._session: StorageState | None = None

    @contextmanager
    def tab(self, *, width: int = 1200) -> Iterator[Tab]:
        """Open a tab; what its console says is an error unless the test took it away."""
        with self._browser.new_context(
            storage_state=self._session,
            viewport={"width": width, "height": 900},
            permissions=["clipboard-read", "clipboard-write"],
            ignore_https_errors=True,
            extra_http_headers=self._headers,
        ) as context:
            context.set_default_timeout(_PATIENCE_MS)
            tab = Tab(context.new_page(), self.place)
            if self._session is None:
                tab.page.goto(self.address)
                tab.page.get_by_role("heading", level=1).wait_for()
                self._session = context.storage_state()
            yield tab
            assert tab.errors == [], tab.errors


class Dashboard(Site):
    """One ``stratoswarm ui``."""

    def __init__(self, world: World, browser: Browser, *words: str) -> None:
        command = [
            *world.of_cluster.stratoswarm,
            "ui",
            "--data-dir",
            str(world.cluster_dir),
            "--no-browser",
            *words,
        ]
        self.server: Running = world.start(command, f"ui{len(world.running)}.log")
        super().__init__(browser, eventually(self._address, "the address of the dashboard"))

    def _address(self) -> str:
        assert self.server.process.poll() is None, self.server.output
        return next((word for word in self.server.output.split() if "#t=" in word), "")


class Tab:
    """A page of the dashboard in the browser, and what went wrong in it."""

    def __init__(self, page: Page, place: str) -> None:
        self.page = page
        self.errors: list[str] = []
        self._place = place
        page.on("console", self._said)
        page.on("pageerror", self._failed)

    def open(self, where: str) -> Page:
        """Go to one page of the dashboard, and wait until it shows what it has."""
        self.page.goto(f"{self._place}#/{where}")
        self.page.get_by_role("heading", level=1).wait_for()
        return self.page

    def findings(self) -> list[str]:
        """Return what keeps some people from using the page as it is now."""
        found = Axe().run(self.page).response["violations"]
        return [f"{one['id']}: {[node['html'] for node in one['nodes']]}" for one in found]

    @property
    def is_wider_than_the_window(self) -> bool:
        """Whether one has to scroll the whole page sideways."""
        return bool(self.page.evaluate("document.documentElement.scrollWidth > innerWidth"))

    def _said(self, message: ConsoleMessage) -> None:
        if message.type in {"error", "warning"}:
            self.errors.append(f"{message.text} ({message.location['url']})")

    def _failed(self, why: Error) -> None:
        self.errors.append(str(why))
