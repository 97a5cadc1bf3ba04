#include "CPageKernels.h"

#include <string.h>

#if defined(__x86_64__) && defined(__linux__)
#include <immintrin.h>
#define WEIR_VECTORISED __attribute__((target_clones("avx2", "default")))
#define WEIR_HAS_AVX2_KERNELS

/* Each half of a vector receives four values, which must fit in four bytes at any bit offset. */
enum { vector_width_limit = 25 };

__attribute__((target("avx2"))) static void unpack_avx2(const uint8_t *bytes, long groups, int width, uint32_t *values) {
    const int half = width / 2, rest = width % 2 * 4;
    const __m256i steps = _mm256_mullo_epi16(_mm256_setr_epi32(0, 1, 2, 3, 0, 1, 2, 3), _mm256_set1_epi32(width));
    const __m256i bits = _mm256_add_epi32(steps, _mm256_setr_epi32(0, 0, 0, 0, rest, rest, rest, rest));
    const __m256i starts = _mm256_mullo_epi32(_mm256_srli_epi32(bits, 3), _mm256_set1_epi32(0x01010101));
    const __m256i shuffle = _mm256_add_epi32(starts, _mm256_set1_epi32(0x03020100));
    const __m256i shifts = _mm256_and_si256(bits, _mm256_set1_epi32(7)), mask = _mm256_set1_epi32((1 << width) - 1);
    for (; groups > 0; groups--, bytes += width, values += 8) {
        __m256i words = _mm256_loadu2_m128i((const __m128i_u *)(bytes + half), (const __m128i_u *)bytes);
        words = _mm256_srlv_epi32(_mm256_shuffle_epi8(words, shuffle), shifts);
        _mm256_storeu_si256((__m256i_u *)values, _mm256_and_si256(words, mask));
    }
}
#else
#define WEIR_VECTORISED
#endif

void weir_page_unpack(const void *bytes, long groups, long width, uint32_t *values) {
#ifdef WEIR_HAS_AVX2_KERNELS
    if (width <= vector_width_limit && __builtin_cpu_supports("avx2")) {
        unpack_avx2(bytes, groups, (int)width, values);
        return;
    }
#endif
    for (const uint8_t *group = bytes; groups > 0; groups--, group += width, values += 8) {
#pragma clang loop unroll(full)
        for (long index = 0; index < 8; index++) {
            uint64_t word;
            memcpy(&word, group + (index * width >> 3), sizeof word);
            values[index] = (uint32_t)(word >> (index * width & 7) & ((UINT64_C(1) << width) - 1));
        }
    }
}

WEIR_VECTORISED static uint32_t maximum(const uint32_t *values, long count) {
    uint32_t largest = 0;
    for (long index = 0; index < count; index++) largest = values[index] > largest ? values[index] : largest;
    return largest;
}

uint32_t weir_page_maximum(const uint32_t *values, long count) { return maximum(values, count); }

__attribute__((always_inline)) static inline void gather(
    const char *restrict entries, size_t width, const uint32_t *restrict indexes, long count, char *restrict values
) {
#pragma clang loop unroll_count(8) vectorize(disable)
    for (long row = 0; row < count; row++) memcpy(values + (size_t)row * width, entries + indexes[row] * width, width);
}

void weir_page_gather(const void *entries, long width, const uint32_t *indexes, long count, void *values) {
    switch (width) {
    case 1: gather(entries, 1, indexes, count, values); break;
    case 8: gather(entries, 8, indexes, count, values); break;
    default: gather(entries, 16, indexes, count, values);
    }
}

typedef uint8_t block __attribute__((vector_size(32), aligned(1), may_alias));
typedef uint64_t block_words __attribute__((vector_size(32)));

/* The 32 bytes at offset 32 - n select the first n bytes of a block. */
static const uint8_t leading[64] = {[0 ... 31] = 0xFF};

/* Marks each byte of a block that is invalid after the three bytes that precede it. */
__attribute__((always_inline)) static inline void mark_errors(const uint8_t *at, block *errors) {
    const block byte = *(const block *)at, last = *(const block *)(at - 1);
    const block second = *(const block *)(at - 2), third = *(const block *)(at - 3);
    *errors |= (block)(((last >= 0xC0) | (second >= 0xE0) | (third >= 0xF0)) ^ ((byte & 0xC0) == 0x80));
    *errors |= (block)(((byte & 0xFE) == 0xC0) | (byte >= 0xF5));
    *errors |= (block)(((last == 0xE0) & ~(byte >= 0xA0)) | ((last == 0xED) & (byte >= 0xA0)));
    *errors |= (block)(((last == 0xF0) & ~(byte >= 0x90)) | ((last == 0xF4) & (byte >= 0x90)));
}

WEIR_VECTORISED static bool is_utf8(const uint8_t *bytes, long count) {
    const long whole = count & ~31L;
    const block tail = *(const block *)(bytes + whole) & *(const block *)(leading + 32 - (count & 31));
    block bits = tail, errors = {0};
    for (long offset = 0; offset < whole; offset += 32) bits |= *(const block *)(bytes + offset);
    block_words words = (block_words)(bits & 0x80);
    if ((words[0] | words[1] | words[2] | words[3]) == 0) return true;
    /* The first and the last block are copied, so that zeros surround the text. */
    block edges[4] = {{0}, {0}, {0}, tail};
    if (whole > 0) {
        edges[1] = *(const block *)bytes;
        edges[2] = *(const block *)(bytes + whole - 32);
        mark_errors((const uint8_t *)edges + 32, &errors);
    }
    for (long offset = 32; offset < whole; offset += 32) mark_errors(bytes + offset, &errors);
    mark_errors((const uint8_t *)edges + 96, &errors);
    words = (block_words)errors;
    return (words[0] | words[1] | words[2] | words[3]) == 0;
}

bool weir_page_is_utf8(const void *bytes, long count) { return is_utf8(bytes, count); }

void weir_page_prefetch_texts(const void *views, long count) {
    for (const uint64_t *view = views; count > 0; count--, view += 2) {
        const uint32_t length = (uint32_t)view[0];
        if (length <= 12) continue;
        __builtin_prefetch((const char *)view[1], 0, 2);
        __builtin_prefetch((const char *)view[1] + (length < 128 ? length - 1 : 64), 0, 2);
    }
}
