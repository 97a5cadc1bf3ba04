#ifndef WEIR_CPAGEKERNELS_H
#define WEIR_CPAGEKERNELS_H
#include <stdbool.h>
#include <stdint.h>

/* Loops over the values of Parquet pages. Every input and output is followed by at least 64 bytes of padding, which
   these functions may read and write. */

/* Unpacks groups of eight values that have `width` bits, from 1 to 32. */
void weir_page_unpack(const void *bytes, long groups, long width, uint32_t *values);

/* Returns the largest value, or 0 if there is none. */
uint32_t weir_page_maximum(const uint32_t *values, long count);

/* Copies the entries with the given indexes, each of which has 1, 8 or 16 bytes. */
void weir_page_gather(const void *entries, long width, const uint32_t *indexes, long count, void *values);

/* Returns whether the bytes are well-formed UTF-8, as defined in table 3-7 of the Unicode Standard. */
bool weir_page_is_utf8(const void *bytes, long count);

/* Starts loading the beginning of each out-of-line value, given the text views of a column. */
void weir_page_prefetch_texts(const void *views, long count);

/* Decodes `count` definition levels of one bit into a zeroed bitmap of `count / 32 + 2` words of 8 bytes, and returns
   whether they are valid. */
bool weir_page_decode_nulls(const void *levels, long size, long count, void *bitmap);

/* Returns the number of entries in a range that are not NULL. */
long weir_page_count_values(const void *bitmap, long first, long end);

/* Stores a NULL flag for each entry in a range, followed by zeros. */
void weir_page_null_flags(const void *bitmap, long first, long count, uint8_t *flags);

/* Stores a NULL flag for each of the rows, where the row `base` is the entry `first`. It also stores the indexes of
   their values, counted from that entry, and returns their number. */
long weir_page_pick_values(
    const void *bitmap, long first, const uint32_t *rows, long count, long base, uint8_t *flags, uint32_t *values
);

#endif
