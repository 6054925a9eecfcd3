// What Swift can't say about memory.

#ifndef CMARBLE_ARROW_MEMORY_H
#define CMARBLE_ARROW_MEMORY_H

// Asks the processor to fetch a line of 64 bytes that will be read soon. Any address will do.
static inline void marble_fetch_early(const void *address) { __builtin_prefetch(address); }

#endif
