#include "CPageKernels.h"

#include <string.h>

#if defined(__x86_64__) && defined(__linux__)
#define WEIR_COUNTS_BITS __attribute__((target_clones("popcnt", "default")))
#else
#define WEIR_COUNTS_BITS
#endif

/* The NULL flags of 32 entries, and the number of NULLs before them. */
typedef struct {
    uint32_t bits, before;
} group;

static inline void set_bits(group *groups, long entry, uint32_t bits, long count) {
    const uint64_t shifted = (bits & ((UINT64_C(1) << (count < 32 ? count : 32)) - 1)) << (entry & 31);
    groups[entry >> 5].bits |= (uint32_t)shifted;
    groups[(entry >> 5) + 1].bits |= (uint32_t)(shifted >> 32);
}

WEIR_COUNTS_BITS static void count_nulls(group *groups, long count) {
    uint32_t total = 0;
    for (long index = 0; index < count; index++) {
        groups[index].before = total;
        total += (uint32_t)__builtin_popcount(groups[index].bits);
    }
}

bool weir_page_decode_nulls(const void *levels, long size, long count, void *bitmap) {
    const uint8_t *bytes = levels;
    for (long at = 0, entry = 0; entry < count;) {
        if (at >= size) return false;
        long header = bytes[at] & 0x7F;
        for (int shift = 7; bytes[at++] >= 0x80; shift += 7) {
            if (shift > 21) return false;
            header |= (long)(bytes[at] & 0x7F) << shift;
        }
        long length = header & 1 ? (header >> 1) * 8 : header >> 1;
        if (length > count - entry) length = count - entry;
        if (header & 1) {
            if (at + (length + 7) / 8 > size) return false;
            for (long done = 0; done < length; done += 32) {
                uint32_t defined;
                memcpy(&defined, bytes + at + done / 8, sizeof defined);
                set_bits(bitmap, entry + done, ~defined, length - done);
            }
            at += header >> 1;
        } else if (at >= size || bytes[at] > 1) {
            return false;
        } else if (bytes[at++] == 0) {
            for (long done = 0; done < length; done += 32) set_bits(bitmap, entry + done, UINT32_MAX, length - done);
        }
        entry += length;
    }
    count_nulls(bitmap, count / 32 + 1);
    return true;
}

__attribute__((always_inline)) static inline long values_before(const group *groups, long entry) {
    const group nulls = groups[entry >> 5];
    return entry - nulls.before - __builtin_popcount(nulls.bits & ((UINT32_C(1) << (entry & 31)) - 1));
}

long weir_page_count_values(const void *bitmap, long first, long end) {
    return values_before(bitmap, end) - values_before(bitmap, first);
}

void weir_page_null_flags(const void *bitmap, long first, long count, uint8_t *flags) {
    for (long done = 0; done < count; done += 8) {
        const group *pair = (const group *)bitmap + ((first + done) >> 5);
        const uint64_t bits = ((uint64_t)pair[1].bits << 32 | pair[0].bits) >> ((first + done) & 31);
        /* The multiplication moves seven bits into separate bytes without a carry. */
        const uint64_t spread = ((bits & 0x7F) * 0x0002040810204081 & 0x0101010101010101) | (bits & 0x80) << 49;
        memcpy(flags + done, &spread, sizeof spread);
    }
    memset(flags + count, 0, 7);
}

WEIR_COUNTS_BITS static long pick_values(
    const group *groups, long first, const uint32_t *rows, long count, long base, uint8_t *flags, uint32_t *values
) {
    const long origin = values_before(groups, first);
    long found = 0;
    for (long index = 0; index < count; index++) {
        const long entry = first + rows[index] - base;
        const uint8_t is_null = groups[entry >> 5].bits >> (entry & 31) & 1;
        values[found] = (uint32_t)(values_before(groups, entry) - origin);
        flags[index] = is_null;
        found += 1 - is_null;
    }
    return found;
}

long weir_page_pick_values(
    const void *bitmap, long first, const uint32_t *rows, long count, long base, uint8_t *flags, uint32_t *values
) {
    return pick_values(bitmap, first, rows, count, base, flags, values);
}
