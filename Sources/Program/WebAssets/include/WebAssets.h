// The files of the dashboard and the OpenAPI description, compiled into the binary.
#pragma once

#include <stddef.h>

/// Returns the contents of the named file and stores its size in `count`. Returns null if there is no such file.
const unsigned char *_Nullable weir_web_asset(const char *_Nonnull name, size_t *_Nonnull count);
