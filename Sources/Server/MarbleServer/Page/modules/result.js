// Shows a statement's result as a table, with a tab for its plot.

import { copy } from "./clipboard.js";
import { isNumber } from "./columns.js";
import { csv, download } from "./csv.js";
import { $, make, onClick, say } from "./dom.js";
import { numbers } from "./format.js";
import { plot, showPlot } from "./plot.js";

/** The result that is shown: `{columns: [{name, type}], rows: [[text or null]]}`. */
let shown = null;
let shownRows = 0;

export function showResult(result) {
    shown = result?.columns.length ? result : null;
    shownRows = 0;
    $("found").hidden = !shown;
    $("rows").replaceChildren();
    showPlot(shown);
    if (!shown) return;
    const heads = shown.columns.map((column) => {
        const type = make("small", {}, column.type);
        return make("th", { scope: "col", class: isNumber(column) ? "number" : null }, column.name, type);
    });
    $("rows").append(make("table", {}, make("thead", {}, make("tr", {}, ...heads)), make("tbody")));
    $("rows").scrollTo(0, 0);
    showMore();
}

/** Replaces the result with a newer one, and keeps the reader's place in it. */
export function updateResult(result) {
    const { scrollLeft, scrollTop } = $("rows");
    const { scrollX, scrollY } = window;
    const rowCount = Math.min(shownRows, result.rows.length);
    showResult(result);
    while (shownRows < rowCount) showMore();
    $("rows").scrollTo(scrollLeft, scrollTop);
    window.scrollTo(scrollX, scrollY);
}

/** Adds the next rows: 1000, or fewer where there are many columns. */
function showMore() {
    const step = Math.max(20, Math.min(1000, Math.floor(50000 / shown.columns.length)));
    const end = Math.min(shownRows + step, shown.rows.length);
    const classes = shown.columns.map((column) => (isNumber(column) ? "number" : null));
    const added = document.createDocumentFragment();
    for (; shownRows < end; shownRows++) {
        const row = document.createElement("tr");
        shown.rows[shownRows].forEach((value, position) => {
            const cell = row.insertCell();
            if (classes[position]) cell.className = classes[position];
            cell.append(cellContent(value, shown.columns[position]));
        });
        added.append(row);
    }
    $("rows").querySelector("tbody").append(added);
    const left = shown.rows.length - end;
    say($("more"), left > 0 ? `Show ${numbers.format(Math.min(step, left))} more of ${numbers.format(left)}` : null);
}

function cellContent(value, column) {
    if (value === null) return make("span", { class: "null", role: "img", "aria-label": "no value" }, "null");
    // Such as a query's plan, which is drawn with letters.
    if (shown.rows.length === 1 && value.length < 20000 && value.includes("\n")) return make("pre", {}, value);
    const line = value.split(/[\r\n]/, 1)[0];
    if (line.length === value.length && value.length <= 120) return value;
    // Not between the halves of a character.
    const begin = line.slice(0, 100).replace(/[\ud800-\udbff]$/, "");
    const click = () => showValue(value, column);
    return make("button", { type: "button", class: "cut", "aria-haspopup": "dialog", click }, `${begin}…`);
}

function showValue(value, column) {
    $("value-label").textContent = column.name;
    $("value-text").textContent = value;
    $("value").showModal();
}

export function showTab(tab) {
    for (const each of [$("table-tab"), $("plot-tab")]) {
        const isChosen = each === tab;
        each.setAttribute("aria-selected", isChosen);
        each.tabIndex = isChosen ? 0 : -1;
        $(each.getAttribute("aria-controls")).hidden = !isChosen;
    }
    if (tab === $("plot-tab")) plot();
}

export function setUpResult() {
    onClick({
        more: showMore,
        copy: () => copy(csv(shown), $("copy")),
        download: () => download(shown),
        "table-tab": () => showTab($("table-tab")),
        "plot-tab": () => showTab($("plot-tab")),
        "value-copy": () => copy($("value-text").textContent, $("value-copy")),
        "value-close": () => $("value").close(),
    });
    document.querySelector("[role=tablist]").addEventListener("keydown", (event) => {
        if (event.key !== "ArrowLeft" && event.key !== "ArrowRight") return;
        const other = event.target === $("table-tab") ? $("plot-tab") : $("table-tab");
        showTab(other);
        other.focus();
    });
}
