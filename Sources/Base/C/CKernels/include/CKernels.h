#ifndef WEIR_CKERNELS_H
#define WEIR_CKERNELS_H
#include <math.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#if defined(__SSE2__)
#include <emmintrin.h>
#endif

/* Operations that Swift cannot express: SIMD byte classification, prefetching, and page allocation for large tables.
   All functions are stateless. */

/* A set of byte values. member[b] is 0xFF if b is in the set, and 0 otherwise. `rows` holds the same set by nibbles, for
   the lower and upper 128 values: bit h of rows[half][low] is set if the byte with these nibbles is in the set. */
typedef struct {
    uint8_t member[256];
    uint8_t rows[2][16];
} weir_byte_class;

/* Computes `rows` from `member`. Call it after changing `member` and before using the set. */
void weir_byte_class_prepare(weir_byte_class *set);

/* Classifies `blocks` blocks of 64 bytes at `base`: bit i of masks[k] is set if byte 64*k+i is in `set`.
   Reads exactly 64*blocks bytes. */
void weir_class_masks(const uint8_t *base, size_t blocks, const weir_byte_class *set, uint64_t *masks);

/* Classifies the first 64 of `count` bytes, or all of them if there are fewer. The remaining bits are 0. Reads only
   from pages that contain input bytes. */
uint64_t weir_class_mask(const uint8_t *base, size_t count, const weir_byte_class *set);

/* Copies `count` bytes and converts A-Z to a-z (or the reverse). Returns 1 if all bytes are ASCII. */
int weir_ascii_lower(const uint8_t *from, uint8_t *to, size_t count);
int weir_ascii_upper(const uint8_t *from, uint8_t *to, size_t count);

/* Returns 1 if the bytes are well-formed UTF-8 (RFC 3629). */
int weir_is_utf8(const uint8_t *base, size_t count);

/* Returns 1 if all `count` bytes are below 0x80. */
int weir_is_ascii(const uint8_t *base, size_t count);

/* The number of newlines in a buffer, and whether it contains any carriage returns. */
typedef struct {
    size_t newlines;
    int carriage_returns;
} weir_lines;
weir_lines weir_line_statistics(const uint8_t *base, size_t count);

/* Maps zeroed memory, in huge pages if they are available. Returns NULL if memory is exhausted. */
void *weir_huge_allocate(size_t bytes);
void weir_huge_free(void *memory, size_t bytes);

/* Allocates zeroed memory for a table, in huge pages if they are available. Returns NULL if memory is exhausted. */
void *weir_table_allocate(size_t bytes);
void weir_table_free(void *table, size_t bytes);

/* Masks, as two words, for the first `count` bytes (0 to 16) of a 16-byte load. Reading them from a constant costs two
   loads, whereas comparing the length costs a branch that is mispredicted for every other word of typical text. */
static const uint8_t weir_length_window[32] = {255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255};
static inline uint64_t weir_length_mask_low(size_t count) {
    uint64_t mask;
    memcpy(&mask, weir_length_window + 16 - count, sizeof mask);
    return mask;
}
static inline uint64_t weir_length_mask_high(size_t count) {
    uint64_t mask;
    memcpy(&mask, weir_length_window + 24 - count, sizeof mask);
    return mask;
}

/* Wraps the functions of libm, which Swift does not provide without a platform module. */
static inline double weir_pow(double number, double exponent) { return pow(number, exponent); }
static inline double weir_atan2(double y, double x) { return atan2(y, x); }
static inline double weir_log(double number) { return log(number); }
static inline double weir_log10(double number) { return log10(number); }
static inline double weir_exp(double number) { return exp(number); }
static inline double weir_sin(double number) { return sin(number); }
static inline double weir_cos(double number) { return cos(number); }
static inline double weir_tan(double number) { return tan(number); }
static inline double weir_asin(double number) { return asin(number); }
static inline double weir_acos(double number) { return acos(number); }
static inline double weir_atan(double number) { return atan(number); }

/* Scanners for decoders. Each returns a mask in which bit i describes byte i. They are inlined into the calling loops,
   so they use only the baseline instruction set of the architecture, without run-time feature detection. */
#if defined(__SSE2__)
static inline uint32_t weir_mask16(__m128i hits) { return (uint32_t)_mm_movemask_epi8(hits); }
static inline __m128i weir_load16(const uint8_t *base) { return _mm_loadu_si128((const __m128i *)base); }

static inline uint32_t weir_string_stops16(const uint8_t *base) {
    const __m128i bytes = weir_load16(base), last_control = _mm_set1_epi8(0x1F);
    const __m128i control = _mm_cmpeq_epi8(_mm_min_epu8(bytes, last_control), bytes);
    const __m128i quote = _mm_cmpeq_epi8(bytes, _mm_set1_epi8('"'));
    return weir_mask16(_mm_or_si128(_mm_or_si128(control, quote), _mm_cmpeq_epi8(bytes, _mm_set1_epi8('\\'))));
}

/* Marks the bytes that are not decimal digits. Reads 16 bytes; bit 16 is always set. */
static inline uint32_t weir_digit_stops(const uint8_t *base) {
    const __m128i digits = _mm_sub_epi8(weir_load16(base), _mm_set1_epi8('0'));
    return ~weir_mask16(_mm_cmpeq_epi8(_mm_min_epu8(digits, _mm_set1_epi8(9)), digits));
}

static inline uint32_t weir_equal16(const uint8_t *left, const uint8_t *right) {
    return weir_mask16(_mm_cmpeq_epi8(weir_load16(left), weir_load16(right)));
}

static inline uint32_t weir_hits16(const uint8_t *base, uint8_t byte) {
    return weir_mask16(_mm_cmpeq_epi8(weir_load16(base), _mm_set1_epi8((char)byte)));
}
#else
static inline uint32_t weir_string_stops16(const uint8_t *base) {
    uint32_t mask = 0;
    for (unsigned i = 0; i < 16; i++)
        mask |= (uint32_t)((base[i] < 0x20) | (base[i] == '"') | (base[i] == '\\')) << i;
    return mask;
}

static inline uint32_t weir_digit_stops(const uint8_t *base) {
    uint32_t mask = 1u << 16;
    for (unsigned i = 0; i < 16; i++) mask |= (uint32_t)((uint8_t)(base[i] - '0') > 9) << i;
    return mask;
}

static inline uint32_t weir_equal16(const uint8_t *left, const uint8_t *right) {
    uint32_t mask = 0;
    for (unsigned i = 0; i < 16; i++) mask |= (uint32_t)(left[i] == right[i]) << i;
    return mask;
}

static inline uint32_t weir_hits16(const uint8_t *base, uint8_t byte) {
    uint32_t mask = 0;
    for (unsigned i = 0; i < 16; i++) mask |= (uint32_t)(base[i] == byte) << i;
    return mask;
}
#endif

/* Marks the bytes that end plain text in a JSON string: quotes, backslashes and control characters. Reads 32 bytes. */
static inline uint32_t weir_string_stops(const uint8_t *base) {
    return weir_string_stops16(base) | weir_string_stops16(base + 16) << 16;
}

/* Marks the bytes that are equal in both buffers. Reads 32 bytes of each. */
static inline uint32_t weir_equal_mask(const uint8_t *left, const uint8_t *right) {
    return weir_equal16(left, right) | weir_equal16(left + 16, right + 16) << 16;
}

/* Marks the occurrences of either of two bytes. Reads 16 bytes. */
static inline uint32_t weir_either16(const uint8_t *base, uint8_t one, uint8_t other) {
    return weir_hits16(base, one) | weir_hits16(base, other);
}

/* Marks the bytes that are significant outside quotes in CSV: separators, line ends and quotes. Reads 64 bytes. */
static inline uint64_t weir_csv_stops(const uint8_t *base, uint8_t separator, uint8_t line_end) {
    uint64_t mask = 0;
    for (unsigned i = 0; i < 4; i++) {
        const uint8_t *part = base + 16 * i;
        mask |= (uint64_t)(weir_either16(part, separator, line_end) | weir_hits16(part, '"')) << (16 * i);
    }
    return mask;
}

/* Marks the occurrences of a byte. Reads 64 bytes. */
static inline uint64_t weir_byte_mask(const uint8_t *base, uint8_t byte) {
    return (uint64_t)weir_hits16(base, byte) | (uint64_t)weir_hits16(base + 16, byte) << 16
           | (uint64_t)weir_hits16(base + 32, byte) << 32 | (uint64_t)weir_hits16(base + 48, byte) << 48;
}

/* An index of the possible field starts in a JSON object, up to the first control character or backslash. */
typedef struct {
    /* The offset of the first control character or backslash, or the end of the input. */
    size_t stop;
    /* The number of positions written: the quotes before `stop` that follow a comma or `{` and at most one space. */
    size_t fields;
    /* The total number of quotes before `stop`. */
    size_t quotes;
    /* 0 if there were too many fields. Then `stop` only means that no control character or backslash precedes it. */
    int is_complete;
} weir_field_index;

/* The maximum number of fields that are indexed. */
#define WEIR_FIELD_LIMIT 256
/* The required capacity of `positions`. Positions are written in whole groups, and the excess is overwritten. */
#define WEIR_FIELD_ROOM (WEIR_FIELD_LIMIT + 64)

/* Indexes `count` bytes. May read up to 63 bytes past the end, but ignores their values. */
weir_field_index weir_index_fields(const uint8_t *base, size_t count, uint32_t *positions);

/* Returns a power of ten that a double represents exactly. */
static inline double weir_exact_power_of_ten(size_t exponent) {
    static const double powers[] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,  1e8,  1e9,  1e10, 1e11,
                                    1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};
    return powers[exponent];
}

/* Returns the offset of the first occurrence of `byte`, or `count` if there is none. */
static inline size_t weir_find_byte(const uint8_t *base, uint8_t byte, size_t count) {
    const uint8_t *found = (const uint8_t *)memchr(base, byte, count);
    return found ? (size_t)(found - base) : count;
}

/* Hints that `address` will soon be read and written. */
static inline void weir_prefetch(const void *address) { __builtin_prefetch(address, 1, 3); }
#endif
