#define _GNU_SOURCE
#include "CColumnKernels.h"

#if defined(__x86_64__) && defined(__linux__)
#define WEIR_VECTORISED __attribute__((target_clones("avx2", "default")))
#define WEIR_SHIFTING __attribute__((target_clones("bmi2", "default")))
#else
#define WEIR_VECTORISED
#define WEIR_SHIFTING
#endif

/* The loops are static because a cloned function must have the attribute in each of its declarations. */

WEIR_VECTORISED static void between(
    const int64_t *restrict values, long count, uint64_t lower, uint64_t width, uint8_t invert, uint8_t *restrict flags
) {
#pragma clang loop vectorize_width(32)
    for (long row = 0; row < count; row++) flags[row] = ((uint64_t)values[row] - lower <= width) ^ invert;
}

void weir_column_between(
    const int64_t *values, long count, int64_t lower, int64_t upper, uint8_t invert, uint8_t *flags
) {
    between(values, count, (uint64_t)lower, (uint64_t)upper - (uint64_t)lower, invert, flags);
}

WEIR_VECTORISED static void equal(
    const int64_t *left, const int64_t *right, long count, uint8_t invert, uint8_t *restrict flags
) {
#pragma clang loop vectorize_width(32)
    for (long row = 0; row < count; row++) flags[row] = (left[row] == right[row]) ^ invert;
}

void weir_column_equal(const int64_t *left, const int64_t *right, long count, uint8_t invert, uint8_t *flags) {
    equal(left, right, count, invert, flags);
}

WEIR_VECTORISED static void less(
    const int64_t *left, const int64_t *right, long count, uint8_t invert, uint8_t *restrict flags
) {
#pragma clang loop vectorize_width(32)
    for (long row = 0; row < count; row++) flags[row] = (left[row] < right[row]) ^ invert;
}

void weir_column_less(const int64_t *left, const int64_t *right, long count, uint8_t invert, uint8_t *flags) {
    less(left, right, count, invert, flags);
}

WEIR_VECTORISED static void mark_pairs(
    const uint64_t *words, long count, uint64_t head, uint64_t tail, uint8_t *restrict flags
) {
#pragma clang loop vectorize_width(16)
    for (long row = 0; row < count; row++) flags[row] |= ((words[2 * row] ^ head) | (words[2 * row + 1] ^ tail)) == 0;
}

void weir_column_mark_pairs(const uint64_t *words, long count, uint64_t head, uint64_t tail, uint8_t *flags) {
    mark_pairs(words, count, head, tail, flags);
}

WEIR_VECTORISED static bool is_within(const int64_t *values, long count, uint64_t lower, uint64_t width) {
    uint64_t outside = 0;
    for (long row = 0; row < count; row++) outside |= -(uint64_t)((uint64_t)values[row] - lower > width);
    return outside == 0;
}

bool weir_column_is_within(const int64_t *values, long count, int64_t lower, int64_t upper) {
    return is_within(values, count, (uint64_t)lower, (uint64_t)upper - (uint64_t)lower);
}

WEIR_VECTORISED static bool add(const int64_t *left, const int64_t *right, long count, int64_t *restrict result) {
    int64_t signs = 0;
    for (long row = 0; row < count; row++) {
        int64_t sum = (int64_t)((uint64_t)left[row] + (uint64_t)right[row]);
        signs |= (left[row] ^ sum) & (right[row] ^ sum);
        result[row] = sum;
    }
    return signs >= 0;
}

bool weir_column_add(const int64_t *left, const int64_t *right, long count, int64_t *result) {
    return add(left, right, count, result);
}

WEIR_VECTORISED static bool subtract(const int64_t *left, const int64_t *right, long count, int64_t *restrict result) {
    int64_t signs = 0;
    for (long row = 0; row < count; row++) {
        int64_t difference = (int64_t)((uint64_t)left[row] - (uint64_t)right[row]);
        signs |= (left[row] ^ right[row]) & (left[row] ^ difference);
        result[row] = difference;
    }
    return signs >= 0;
}

bool weir_column_subtract(const int64_t *left, const int64_t *right, long count, int64_t *result) {
    return subtract(left, right, count, result);
}

/* Multiplies the low halves, and returns false if an operand does not fit in 32 bits. */
WEIR_VECTORISED static bool multiply_halves(
    const int64_t *left, const int64_t *right, long count, int64_t *restrict result
) {
    uint64_t bits = 0;
    for (long row = 0; row < count; row++) {
        bits |= ((uint64_t)left[row] + 0x80000000u) | ((uint64_t)right[row] + 0x80000000u);
        result[row] = (int64_t)(int32_t)left[row] * (int64_t)(int32_t)right[row];
    }
    return bits >> 32 == 0;
}

bool weir_column_multiply(const int64_t *left, const int64_t *right, long count, int64_t *result) {
    if (multiply_halves(left, right, count, result)) return true;
    for (long row = 0; row < count; row++) {
        if (__builtin_mul_overflow(left[row], right[row], &result[row])) return false;
    }
    return true;
}

long weir_column_count(const uint8_t *flags, long count) {
    long total = 0, row = 0;
    for (; row + 32 <= count; row += 32) {
        uint64_t words[4];
        memcpy(words, flags + row, sizeof words);
        total += (long)(((words[0] + words[1] + words[2] + words[3]) * 0x0101010101010101u) >> 56);
    }
    for (; row < count; row++) total += flags[row];
    return total;
}

typedef uint32_t four_rows __attribute__((vector_size(16)));

/* The positions of the set bits of each number from 0 to 15. */
static const four_rows positions[16] = {
    {0}, {0}, {1}, {0, 1}, {2}, {0, 2}, {1, 2}, {0, 1, 2},
    {3}, {0, 3}, {1, 3}, {0, 1, 3}, {2, 3}, {0, 2, 3}, {1, 2, 3}, {0, 1, 2, 3},
};

long weir_column_select(const uint8_t *flags, long count, uint8_t wanted, uint32_t *rows) {
    const uint32_t flip = wanted ? 0 : 0x01010101u;
    four_rows first = {0};
    long found = 0, row = 0;
    for (; row + 4 <= count; row += 4, first += 4) {
        uint32_t word;
        memcpy(&word, flags + row, sizeof word);
        word ^= flip;
        four_rows selected = first + positions[(word * 0x10204080u) >> 28];
        memcpy(rows + found, &selected, sizeof selected);
        found += (word * 0x01010101u) >> 24;
    }
    for (; row < count; row++) {
        rows[found] = (uint32_t)row;
        found += flags[row] == wanted;
    }
    return found;
}

WEIR_SHIFTING static long select_members(
    const int64_t *restrict keys, long count, uint64_t lower, uint64_t outside, const uint64_t *restrict bitmap,
    uint32_t *restrict rows
) {
    long found = 0;
#pragma clang loop unroll_count(4) vectorize(disable)
    for (long row = 0; row < count; row++) {
        uint64_t offset = (uint64_t)keys[row] - lower;
        offset = offset < outside ? offset : outside;
        rows[found] = (uint32_t)row;
        found += bitmap[offset >> 6] >> (offset & 63) & 1;
    }
    return found;
}

long weir_column_select_members(
    const int64_t *keys, long count, int64_t lower, uint64_t outside, const uint64_t *bitmap, uint32_t *rows
) {
    return select_members(keys, count, (uint64_t)lower, outside, bitmap, rows);
}

long weir_text_find_long(const void *text, long length, const void *needle, long needle_length) {
    const char *found = memmem(text, (size_t)length, needle, (size_t)needle_length);
    return found ? found - (const char *)text : -1;
}
