"""The timeline's page in Chromium.  Run by "make timeline-browser"; pictures go to build/."""

import socket
import unittest
from pathlib import Path

from chromium import Chromium
from storectl.history import page
from test_history_timeline import MARKUP, scaled, state, timeline

OUTPUT = Path("build/timeline")
SMALL = (
    scaled("Deployment/web", None, 2, 5),
    (None, state("Pod/web-1", "Deployment/web")),
    (None, state("Service/cart", spec={"port": 8080})),
    (state("Pod/web-2", "Deployment/web"), None),
    [state("ConfigMap/proxy", data=f"a\ntimeout {n}\n") for n in (60, 5)],
)


class Page(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        OUTPUT.mkdir(parents=True, exist_ok=True)
        cls.browser = Chromium()
        cls.addClassCleanup(cls.browser.close)

    def open(self, result, scheme="light", **size):
        path = OUTPUT / f"{self._testMethodName}-{scheme}.html"
        page.write(result, path)
        self.browser.open(path, scheme, **size)
        self.browser.screenshot(path.with_suffix(".png"))
        self.assertEqual(self.browser.seen("Log.entryAdded"), [])
        self.assertEqual(len(self.browser.seen("Network.requestWillBeSent")), 1)

    def tearDown(self):
        self.assertEqual(self.browser.seen("Runtime.exceptionThrown"), [])

    def texts(self, selector):
        nodes = f"[...document.querySelectorAll('{selector}')]"
        return self.browser.evaluate(f"{nodes}.map((node) => node.textContent)")

    def listed(self):
        return [text.split()[-1] for text in self.texts("summary b")]

    def test_filters(self):
        self.open(timeline(*SMALL, shows_noise=True))
        everything = ["web", "web-1", "cart", "web-2", "proxy"]
        self.assertEqual(self.listed(), everything)
        self.assertEqual(self.texts("pre .minus")[-1].split(), ["-", "timeout", "60"])
        self.browser.click("#noise")
        self.browser.click("#modified")
        self.assertEqual(self.listed(), ["cart", "web-2"])
        self.browser.click("#search")
        self.browser.call("Input.insertText", text="PORT 8080")
        self.assertEqual(self.texts("#lanes button"), ["Service cart"])
        self.browser.click("#reset")
        self.assertEqual(self.listed(), everything)
        self.browser.evaluate("byId('kind').focus()")
        self.browser.call("Input.dispatchKeyEvent", type="char", text="P")
        self.assertEqual(self.listed(), ["web-1", "web-2"])

    def test_lanes_marks_and_zoom(self):
        self.open(timeline(*SMALL))
        self.browser.click("#lanes button")
        self.assertEqual(self.listed(), ["web", "web-2"])
        self.browser.click(".track .added")
        self.assertEqual(self.texts("details.chosen[open] pre"), ["+ spec: {port: 8080}"])
        self.browser.click("#reset")
        self.browser.drag(".track", 0.4, 0.9)
        self.assertEqual(self.listed(), ["cart", "web-2"])
        self.browser.click("#whole")
        self.assertEqual(len(self.listed()), 4)

    def test_a_release_with_its_health_and_undo_command(self):
        names = {"meta.helm.sh/release-name": "shop", "meta.helm.sh/release-namespace": "shop"}
        of_release = {"annotations": names}
        waiting = [{"name": "app", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]
        pods = [
            state("Pod/web-1", "Deployment/web", status=s)
            for s in ({}, {"containerStatuses": waiting})
        ]
        result = timeline(
            [state("Deployment/web", None, of_release, spec={"image": n}) for n in (1, 2)],
            (None, state("Service/cart", None, of_release)),
            pods,
            (None, state("ConfigMap/other")),
        )
        for (_, entry), change in zip(result.chronological(), ("7.1", "7.1", "9"), strict=True):
            entry.change = change
        self.open(result)
        self.assertEqual(self.texts("#lanes button"), ["Helm release shop", "ConfigMap other"])
        self.assertEqual(self.texts(".health .action"), ["container app CrashLoopBackOff"])
        self.assertEqual(len(self.texts(".track .health")), 1)
        self.browser.click(".undo button")
        self.assertEqual(self.browser.evaluate("String(getSelection())"), "storectl undo 7.1")
        self.browser.click("#health")
        self.assertEqual(self.listed(), ["web", "cart", "other"])
        self.browser.click("#search")
        self.browser.call("Input.insertText", text="change:7.1")
        self.assertEqual(self.listed(), ["web", "cart"])

    def test_text_stays_text(self):
        odd = {"managedFields": [{"manager": MARKUP}]}
        pair = [state(f"ConfigMap/{MARKUP}", None, m, data=d) for m, d in (({}, 1), (odd, MARKUP))]
        self.open(timeline(pair, warnings=[MARKUP]))
        for selector in "#lanes button", "summary b", ".detail", "pre", "#warnings":
            self.assertIn("</script><img src=x", self.texts(selector)[0])
        self.assertEqual(self.texts("img, title"), ["Namespace shop"])

    def test_the_policy_is_enforced(self):
        self.open(timeline(*SMALL))
        with self.assertRaisesRegex(RuntimeError, "TrustedHTML"):
            self.browser.evaluate("document.body.innerHTML = '<b>'")
        with socket.create_server(("127.0.0.1", 0)) as server:
            server.setblocking(False)
            url = f"http://127.0.0.1:{server.getsockname()[1]}/"
            with self.assertRaisesRegex(RuntimeError, "Failed to fetch"):
                self.browser.evaluate(f"fetch('{url}', {{signal: AbortSignal.timeout(5000)}})")
            self.assertRaises(BlockingIOError, server.accept)

    def test_an_empty_page_keeps_its_warnings(self):
        self.open(timeline(warnings=["this role cannot read Secret objects"]), width=600)
        self.assertEqual(self.texts("#warnings li"), ["This role cannot read Secret objects"])
        self.assertIn("that could be read", self.texts("#changes")[0])

    def test_hundreds_of_lanes(self):
        pairs = (scaled(f"Deployment/app-{n * n % 997}", None, n, n + 1) for n in range(5000))
        result, colors = timeline(*pairs, step=6, warnings=["changes are missing"]), set()
        for scheme in "light", "dark":
            self.open(result, scheme)
            colors.add(self.browser.evaluate("getComputedStyle(document.body).backgroundColor"))
        self.assertEqual((len(colors), len(self.texts("#lanes .row"))), (2, 499))
        self.browser.click("#changes .more")
        self.assertEqual(self.texts("pre")[0], "~ spec.replicas: 100 -> 101")
        self.browser.click("#lanes .row:last-child button")
        self.assertEqual(set(self.listed()), {self.texts("#lanes button")[-1].split()[-1]})
        self.assertLess(abs(self.browser.box("#scale")["y"] - self.browser.box("#chart")["y"]), 2)


if __name__ == "__main__":
    unittest.main()
