// Access to the browser's storage, which the user can disable.

/** What a storage has; browsers can be told to refuse it. */
export function stored(storage, key) {
    try {
        return storage.getItem(key);
    } catch {
        return null;
    }
}

export function store(storage, key, value) {
    try {
        if (value === null) storage.removeItem(key);
        else storage.setItem(key, value);
    } catch {
        // Then it is forgotten with the page.
    }
}
