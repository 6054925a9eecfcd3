// The SQL editor and its keys.

import { $, onClick } from "./dom.js";
import { recalled, remember } from "./history.js";
import { run, running } from "./runner.js";

const editor = $("editor");

/** Runs what is selected, or else everything. */
function runEditor() {
    const selected = editor.value.slice(editor.selectionStart, editor.selectionEnd);
    run(selected.trim() ? selected : editor.value);
}

function setEditor(text, caret = text.length) {
    editor.value = text;
    editor.setSelectionRange(caret, caret);
    grow();
}

function grow() {
    editor.style.height = "auto";
    editor.style.height = `${editor.scrollHeight + 2}px`;
}

function recall(step) {
    const text = recalled(step, editor.value);
    if (text !== null) setEditor(text, step < 0 ? 0 : text.length);
}

/** Replaces the editor's text with a statement and runs it. The replaced text goes into the history. */
export function runInEditor(sql) {
    if (running) return;
    if (editor.value.trim()) remember(editor.value.trim());
    setEditor(sql);
    run(editor.value);
}

function handleKey(event) {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
        event.preventDefault();
        runEditor();
    }
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (!step || event.shiftKey || event.ctrlKey || event.metaKey || event.altKey || event.isComposing) return;
    // The keys move between lines first: only where they have no line to go to do they change the statement.
    const { selectionStart, selectionEnd } = editor;
    if (selectionStart !== selectionEnd) return;
    const isAtEdge = !editor.value.slice(...(step < 0 ? [0, selectionStart] : [selectionStart])).includes("\n");
    const edge = step < 0 ? 0 : editor.value.length;
    setTimeout(() => {
        const caret = editor.selectionStart;
        if (caret === selectionStart || (isAtEdge && caret === edge)) recall(step);
    });
}

export function setUpEditor() {
    onClick({ run: runEditor, earlier: () => recall(-1), later: () => recall(1) });
    editor.addEventListener("keydown", handleKey);
    editor.addEventListener("input", grow);
    if (/Mac|iPhone|iPad/.test(navigator.platform)) $("run-key").textContent = "⌘";
    editor.focus();
}
