#ifndef WEIR_CCOLUMNKERNELS_H
#define WEIR_CCOLUMNKERNELS_H
#include <math.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#if defined(__SSE2__)
#include <emmintrin.h>
#endif

/* Loops over columns that need vector instructions beyond the baseline of the target. A flag is a byte that is 0 or 1.
   Every input and output is followed by at least 16 bytes of padding, which these functions may read and write. */

/* Each of these sets the flag of each row to the result of its test, or to the negated result if `invert` is 1. */
void weir_column_between(
    const int64_t *values, long count, int64_t lower, int64_t upper, uint8_t invert, uint8_t *flags
);
void weir_column_equal(const int64_t *left, const int64_t *right, long count, uint8_t invert, uint8_t *flags);
void weir_column_less(const int64_t *left, const int64_t *right, long count, uint8_t invert, uint8_t *flags);

/* Sets the flag of each pair of words that equals `head` and `tail`, and leaves the other flags unchanged. */
void weir_column_mark_pairs(const uint64_t *words, long count, uint64_t head, uint64_t tail, uint8_t *flags);

/* Returns whether all values are in a closed range. */
bool weir_column_is_within(const int64_t *values, long count, int64_t lower, int64_t upper);

/* Each of these returns false if any row overflowed. */
bool weir_column_add(const int64_t *left, const int64_t *right, long count, int64_t *result);
bool weir_column_subtract(const int64_t *left, const int64_t *right, long count, int64_t *result);
bool weir_column_multiply(const int64_t *left, const int64_t *right, long count, int64_t *result);

/* Returns the number of flags that are set. */
long weir_column_count(const uint8_t *flags, long count);

/* Writes the numbers of the rows whose flag equals `wanted`, and returns how many there are. */
long weir_column_select(const uint8_t *flags, long count, uint8_t wanted, uint32_t *rows);

/* Writes the numbers of the rows for which bit `key - lower` of `bitmap` is set, and returns how many there are.
   The bit `outside` must be clear, and stands for all later ones. */
long weir_column_select_members(
    const int64_t *keys, long count, int64_t lower, uint64_t outside, const uint64_t *bitmap, uint32_t *rows
);

/* Returns the offset of the first occurrence of the needle, or -1, in linear time. */
long weir_text_find_long(const void *text, long length, const void *needle, long needle_length);

/* Returns the offset of the first occurrence of the needle, or -1. A short needle is compared only at the positions
   where its first and last bytes match, which are found 16 at a time. */
static inline long weir_text_find(const void *text, long length, const void *needle, long needle_length) {
#if defined(__SSE2__)
    if (needle_length >= 1 && needle_length <= 32) {
        const char *bytes = text, *wanted = needle;
        const __m128i first = _mm_set1_epi8(wanted[0]), last = _mm_set1_epi8(wanted[needle_length - 1]);
        for (long start = 0; start + needle_length <= length; start += 16) {
            __m128i firsts = _mm_cmpeq_epi8(first, _mm_loadu_si128((const __m128i *)(bytes + start)));
            __m128i lasts = _mm_cmpeq_epi8(last, _mm_loadu_si128((const __m128i *)(bytes + start + needle_length - 1)));
            for (unsigned mask = (unsigned)_mm_movemask_epi8(_mm_and_si128(firsts, lasts)); mask; mask &= mask - 1) {
                long offset = start + __builtin_ctz(mask), index = 1;
                if (offset + needle_length > length) return -1;
                while (index < needle_length && bytes[offset + index] == wanted[index]) index++;
                if (index == needle_length) return offset;
            }
        }
        return -1;
    }
#endif
    return weir_text_find_long(text, length, needle, needle_length);
}

/* Formats a double with one of printf's conversions e, f and g, which Swift cannot call, and returns the length. */
long weir_format_double(uint8_t *output, long size, uint8_t conversion, int precision, double value);

#endif
