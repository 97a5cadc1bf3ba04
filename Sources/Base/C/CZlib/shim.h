#include <zlib.h>
/* inflateInit2 is a macro, which Swift cannot call. 15 + 32 enables automatic detection of gzip and zlib headers. */
static inline int weir_inflate_init(z_stream *stream) { return inflateInit2(stream, 15 + 32); }
