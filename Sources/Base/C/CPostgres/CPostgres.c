#include "CPostgres.h"
#include <dlfcn.h>
#include <stddef.h>

const char *weir_pq_load(struct weir_pq *functions) {
    void *library = dlopen("libpq.so.5", RTLD_NOW | RTLD_LOCAL);
    if (!library) return dlerror();
#define WEIR_PQ_FIND(result, name, parameters) \
    if (!(functions->name = (__typeof__(functions->name))dlsym(library, "PQ" #name))) return dlerror();
    WEIR_PQ_FUNCTIONS(WEIR_PQ_FIND)
#undef WEIR_PQ_FIND
    return NULL;
}
