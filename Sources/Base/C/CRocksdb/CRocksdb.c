#include "CRocksdb.h"
#include <dlfcn.h>
#include <stdio.h>

/*
 * Opens the version that Weir is tested with, or else the newest one installed. Weir uses only long-established functions.
 *
 * The library is named librocksdb.so.9.10 (Debian, Ubuntu, Arch) or librocksdb.so.9 (CMake builds). The unversioned name
 * is installed only with the development package.
 */
static void *open_library(void) {
    enum { newest_major = 20, oldest_major = 6, newest_minor = 40 };
    void *library = dlopen("librocksdb.so.7.8", RTLD_NOW | RTLD_LOCAL);
    char name[40];
    for (int major = newest_major; major >= oldest_major && !library; major--) {
        snprintf(name, sizeof name, "librocksdb.so.%d", major);
        library = dlopen(name, RTLD_NOW | RTLD_LOCAL);
        for (int minor = newest_minor; minor >= 0 && !library; minor--) {
            snprintf(name, sizeof name, "librocksdb.so.%d.%d", major, minor);
            library = dlopen(name, RTLD_NOW | RTLD_LOCAL);
        }
    }
    /* This name is tried last, because its error message is the one that users see. */
    return library ? library : dlopen("librocksdb.so", RTLD_NOW | RTLD_LOCAL);
}

int weir_rocksdb_load(struct weir_rocksdb *functions, const char **problem) {
    void *library = open_library();
    if (!library) {
        *problem = dlerror();
        return 0;
    }
#define WEIR_ROCKSDB_FIND(name) \
    if (!(functions->name = (__typeof__(functions->name))dlsym(library, "rocksdb_" #name))) { \
        *problem = dlerror(); \
        return 0; \
    }
    WEIR_ROCKSDB_FUNCTIONS(WEIR_ROCKSDB_FIND)
#undef WEIR_ROCKSDB_FIND
    return 1;
}
