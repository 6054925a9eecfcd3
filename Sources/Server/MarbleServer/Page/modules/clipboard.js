// Copies text to the clipboard.

import { make } from "./dom.js";

export async function copy(text, button) {
    let isCopied = true;
    try {
        await navigator.clipboard.writeText(text);
    } catch {
        // Without TLS, pages of other machines have no clipboard of this kind.
        const area = make("textarea", { class: "unseen", "aria-hidden": "true" });
        area.value = text;
        button.after(area);
        area.select();
        isCopied = document.execCommand("copy");
        area.remove();
        button.focus();
    }
    const label = button.textContent;
    button.textContent = isCopied ? "Copied" : "Blocked by the browser";
    button.disabled = true;
    setTimeout(() => {
        button.textContent = label;
        button.disabled = false;
    }, 1500);
}
