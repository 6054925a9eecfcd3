// The list of tables.

import { $, make, say } from "./dom.js";
import { runInEditor } from "./editor.js";
import { bytes, count, quoted } from "./format.js";

/** The tables' elements by name, so that what is open or has the focus stays so. */
const tableItems = new Map();

function tableItem(name) {
    const columns = make("ul", { class: "columns", hidden: "" });
    const open = make("button", {
        type: "button", class: "open", "aria-expanded": "false", "aria-label": `Columns of ${name}`,
        click: () => {
            columns.hidden = !columns.hidden;
            open.setAttribute("aria-expanded", !columns.hidden);
        },
    });
    const size = make("span", { class: "size" });
    const select = make("button", {
        type: "button", class: "name", title: `Show rows of ${name}`,
        click: () => runInEditor(`select * from ${quoted(name)} limit 100`),
    }, name);
    const partition = make("div", { class: "partition", hidden: "" });
    const element = make("li", {}, make("div", { class: "head" }, open, select, size), partition, columns);
    return { element, columns, size, partition };
}

export function showTables(tables) {
    for (const name of tableItems.keys()) {
        if (tables.some((table) => table.name === name)) continue;
        tableItems.get(name).element.remove();
        tableItems.delete(name);
    }
    let next = $("tables").firstChild;
    for (const table of tables) {
        if (!tableItems.has(table.name)) tableItems.set(table.name, tableItem(table.name));
        const item = tableItems.get(table.name);
        item.size.textContent = `${count(table.rows, "row")} · ${bytes(table.bytes)}`;
        const described = JSON.stringify([table.columns, table.primary_key, table.partition_by]);
        if (item.described !== described) {
            item.described = described;
            say(item.partition, table.partition_by && `partitioned by ${table.partition_by.join(", ")}`);
            item.columns.replaceChildren(...table.columns.map(({ name, type, nullable }) => {
                const isKey = table.primary_key?.includes(name);
                const limits = isKey ? ", key" : nullable ? "" : ", not null";
                return make("li", {}, name, make("span", {}, type + limits));
            }));
        }
        if (item.element === next) next = next.nextSibling;
        else $("tables").insertBefore(item.element, next);
    }
    $("table-filter").hidden = tables.length < 10;
    filterTables();
}

function filterTables() {
    const wanted = $("table-filter").hidden ? "" : $("table-filter").value.toLowerCase();
    for (const [name, { element }] of tableItems) element.hidden = !name.toLowerCase().includes(wanted);
}

export function setUpTables() {
    $("table-filter").addEventListener("input", filterTables);
}
