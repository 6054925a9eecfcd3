#include "CMarblePostgres.h"

#include <dlfcn.h>
#include <stddef.h>

static marble_libpq functions;

const marble_libpq *marble_libpq_functions(void) { return &functions; }

#define MARBLE_LIBPQ_FIND(result, name, arguments)                  \
  functions.name = (result(*) arguments)dlsym(library, "PQ" #name); \
  if (!functions.name) return "it has no function PQ" #name;

const char *marble_libpq_load(const char *path) {
  void *library = dlopen(path, RTLD_LAZY | RTLD_LOCAL);
  if (!library) return dlerror();
  MARBLE_LIBPQ_FUNCTIONS(MARBLE_LIBPQ_FIND)
  return NULL;
}
