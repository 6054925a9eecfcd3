#ifndef MARBLE_CRC_H
#define MARBLE_CRC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// CRC32C (Castagnoli; RFC 3720, appendix B.4) of `count` bytes.
/// `seed` is 0, or the result for the bytes before these: then the result is that of both together.
uint32_t marble_crc32c(uint32_t seed, const void *bytes, size_t count);

/// The same without the processor's instructions, for processors that have none.
uint32_t marble_crc32c_portable(uint32_t seed, const void *bytes, size_t count);

/// Whether some blocks of `bytes` match their checksums: block `n`, continued from `sums[n]`, must give `sums[n + 1]`.
/// Each block has `block_size` bytes, which is a multiple of 64.
bool marble_crc32c_blocks_match(
    const void *bytes, size_t block_size, const uint32_t *sums, const uint32_t *blocks,
    size_t count);

#endif
