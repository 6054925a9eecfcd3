#include "marble_crc.h"

#if defined(__aarch64__)
#include <arm_acle.h>
#if defined(__linux__)
#include <sys/auxv.h>
#endif
#endif

// The polynomial 0x1EDC6F41 with its bits reversed.
#define MARBLE_CRC32C_POLYNOMIAL 0x82F63B78u

static uint32_t tables[8][256];
static int has_instructions;

// Eight bytes at any address.
typedef uint64_t __attribute__((aligned(1), may_alias)) unaligned_word;

// Slicing by 8 (Kounavis and Berry, "A systematic approach to building high performance
// software-based CRC generators", 2005). All that Swift runs on is little-endian.
uint32_t marble_crc32c_portable(uint32_t seed, const void *data, size_t count) {
    const uint8_t *bytes = data;
    uint32_t crc = ~seed;
    while (count >= 8) {
        uint64_t word = *(const unaligned_word *)bytes ^ crc;
        crc = tables[7][word & 0xFF] ^ tables[6][(word >> 8) & 0xFF] ^
              tables[5][(word >> 16) & 0xFF] ^ tables[4][(word >> 24) & 0xFF] ^
              tables[3][(word >> 32) & 0xFF] ^ tables[2][(word >> 40) & 0xFF] ^
              tables[1][(word >> 48) & 0xFF] ^ tables[0][word >> 56];
        bytes += 8;
        count -= 8;
    }
    while (count > 0) {
        crc = (crc >> 8) ^ tables[0][(crc ^ *bytes) & 0xFF];
        bytes += 1;
        count -= 1;
    }
    return ~crc;
}

#if defined(__x86_64__)

#define MARBLE_CRC_TARGET "sse4.2"
#define MARBLE_CRC_WORD __builtin_ia32_crc32di
#define MARBLE_CRC_BYTE __builtin_ia32_crc32qi

static int detect_instructions(void) {
    __builtin_cpu_init();
    return __builtin_cpu_supports("sse4.2") != 0;
}

#elif defined(__aarch64__)

#define MARBLE_CRC_TARGET "crc"
#define MARBLE_CRC_WORD(crc, word) __crc32cd((uint32_t)(crc), word)
#define MARBLE_CRC_BYTE __crc32cb

static int detect_instructions(void) {
#if defined(__linux__)
    const unsigned long hwcap_crc32 = 1ul << 7;
    return (getauxval(AT_HWCAP) & hwcap_crc32) != 0;
#else
    return 1;  // every Apple processor of this architecture has them
#endif
}

#endif

#if defined(MARBLE_CRC_TARGET)

// The instruction takes three cycles, and another one can begin in each. So three stripes are
// summed side by side and then joined (Gopal and others, "Fast CRC computation for iSCSI
// polynomial using CRC32 instruction", 2011).
enum { stripe_words = 2048, stripe_bytes = 8 * stripe_words };

// What a stripe of zeros makes of each byte of a sum.
static uint32_t stripe_tables[4][256];

static uint32_t skip_stripe(uint64_t crc) {
    return stripe_tables[0][crc & 0xFF] ^ stripe_tables[1][(crc >> 8) & 0xFF] ^
           stripe_tables[2][(crc >> 16) & 0xFF] ^ stripe_tables[3][(crc >> 24) & 0xFF];
}

__attribute__((target(MARBLE_CRC_TARGET))) static void prepare_stripe_tables(void) {
    for (int bit = 0; bit < 32; bit += 1) {
        uint64_t crc = 1u << bit;
        for (int word = 0; word < stripe_words; word += 1) {
            crc = MARBLE_CRC_WORD(crc, 0);
        }
        // The sum is linear in its bits.
        for (int byte = 0; byte < 256; byte += 1) {
            if (byte & (1 << (bit % 8))) {
                stripe_tables[bit / 8][byte] ^= (uint32_t)crc;
            }
        }
    }
}

__attribute__((target(MARBLE_CRC_TARGET))) static uint32_t crc32c_fast(
    uint32_t seed, const void *data, size_t count) {
    const unaligned_word *word = data;
    uint64_t crc = (uint32_t)~seed;
    for (; count >= 3 * stripe_bytes; count -= 3 * stripe_bytes) {
        uint64_t second = 0, third = 0;
        for (const unaligned_word *end = word + stripe_words; word < end; word += 1) {
            crc = MARBLE_CRC_WORD(crc, word[0]);
            second = MARBLE_CRC_WORD(second, word[stripe_words]);
            third = MARBLE_CRC_WORD(third, word[2 * stripe_words]);
        }
        crc = skip_stripe(skip_stripe(crc) ^ second) ^ third;
        word += 2 * stripe_words;
    }
    for (; count >= 8; count -= 8, word += 1) {
        crc = MARBLE_CRC_WORD(crc, *word);
    }
    uint32_t tail = (uint32_t)crc;
    for (const uint8_t *byte = (const uint8_t *)word; count > 0; count -= 1, byte += 1) {
        tail = MARBLE_CRC_BYTE(tail, *byte);
    }
    return ~tail;
}

// Scattered blocks are rarely in the cache. So three are summed side by side, while the next three
// are fetched. `count` is a multiple of three.
__attribute__((target(MARBLE_CRC_TARGET))) static bool triples_match(
    const uint8_t *bytes, size_t block_size, const uint32_t *sums, const uint32_t *blocks,
    size_t count) {
    for (const uint32_t *end = blocks + count; blocks < end; blocks += 3) {
        const uint32_t *next = blocks + 3 < end ? blocks + 3 : blocks;
        uint64_t crcs[3] = {~sums[blocks[0]], ~sums[blocks[1]], ~sums[blocks[2]]};
        for (size_t line = 0; line < block_size; line += 64) {
            for (int lane = 0; lane < 3; lane += 1) {
                __builtin_prefetch(bytes + next[lane] * block_size + line);
                const unaligned_word *words =
                    (const unaligned_word *)(bytes + blocks[lane] * block_size + line);
                for (int word = 0; word < 8; word += 1) {
                    crcs[lane] = MARBLE_CRC_WORD(crcs[lane], words[word]);
                }
            }
        }
        for (int lane = 0; lane < 3; lane += 1) {
            if ((uint32_t)~crcs[lane] != sums[blocks[lane] + 1]) {
                return false;
            }
        }
    }
    return true;
}

#endif

// Before main, so that no call has to ask whether the tables are there.
__attribute__((constructor)) static void prepare(void) {
    for (uint32_t byte = 0; byte < 256; byte += 1) {
        uint32_t crc = byte;
        for (int bit = 0; bit < 8; bit += 1) {
            crc = (crc >> 1) ^ ((crc & 1) ? MARBLE_CRC32C_POLYNOMIAL : 0);
        }
        tables[0][byte] = crc;
    }
    for (uint32_t byte = 0; byte < 256; byte += 1) {
        for (int slice = 1; slice < 8; slice += 1) {
            uint32_t before = tables[slice - 1][byte];
            tables[slice][byte] = (before >> 8) ^ tables[0][before & 0xFF];
        }
    }
#if defined(MARBLE_CRC_TARGET)
    has_instructions = detect_instructions();
    if (has_instructions) {
        prepare_stripe_tables();
    }
#endif
}

uint32_t marble_crc32c(uint32_t seed, const void *bytes, size_t count) {
#if defined(MARBLE_CRC_TARGET)
    if (has_instructions) {
        return crc32c_fast(seed, bytes, count);
    }
#endif
    return marble_crc32c_portable(seed, bytes, count);
}

bool marble_crc32c_blocks_match(
    const void *bytes, size_t block_size, const uint32_t *sums, const uint32_t *blocks,
    size_t count) {
    size_t done = 0;
#if defined(MARBLE_CRC_TARGET)
    if (has_instructions) {
        done = count - count % 3;
        if (!triples_match(bytes, block_size, sums, blocks, done)) {
            return false;
        }
    }
#endif
    for (; done < count; done += 1) {
        const uint8_t *block = (const uint8_t *)bytes + blocks[done] * block_size;
        if (marble_crc32c(sums[blocks[done]], block, block_size) != sums[blocks[done] + 1]) {
            return false;
        }
    }
    return true;
}
