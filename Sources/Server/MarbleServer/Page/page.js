// The page that a node serves at `/`: statements and their results, the tables, the cluster.
// It talks to its own node only, and inserts what it receives as text, never as markup.

import { $, make } from "./modules/dom.js";
import { setUpEditor } from "./modules/editor.js";
import { setUpLive } from "./modules/live.js";
import { setUpLogin } from "./modules/login.js";
import { refresh, startMonitor } from "./modules/monitor.js";
import { setUpPipeline } from "./modules/pipeline.js";
import { setUpPlot } from "./modules/plot.js";
import { setUpResult } from "./modules/result.js";
import { setUpRunner } from "./modules/runner.js";
import { setUpTables } from "./modules/tables.js";

if (window.top === window) {
    setUpLogin(() => {
        $("editor").focus();
        refresh();
    });
    setUpRunner(refresh);
    setUpResult();
    setUpPlot();
    setUpLive();
    setUpPipeline();
    setUpTables();
    setUpEditor();
    startMonitor();
} else {
    // Prevents clickjacking.
    const link = make("a", { href: location.href, target: "_blank", rel: "noopener" }, "separate window");
    document.body.replaceChildren(make("p", {}, "This page works only in a ", link, "."));
}
