#include "CMarbleDuckDB.h"

#include <dlfcn.h>

static marble_duckdb functions;

const marble_duckdb *marble_duckdb_functions(void) { return &functions; }

#define MARBLE_DUCKDB_FIND(result, name, arguments)                      \
  functions.name = (result(*) arguments)dlsym(library, "duckdb_" #name); \
  if (!functions.name) return "it has no function duckdb_" #name;

const char *marble_duckdb_load(const char *path) {
  void *library = dlopen(path, RTLD_LAZY | RTLD_LOCAL);
  if (!library) return dlerror();
  MARBLE_DUCKDB_FUNCTIONS(MARBLE_DUCKDB_FIND)
  functions.create_timestamp_tz_ns =
      (duckdb_value(*)(duckdb_timestamp_ns))dlsym(library, "duckdb_create_timestamp_tz_ns");
  return NULL;
}
