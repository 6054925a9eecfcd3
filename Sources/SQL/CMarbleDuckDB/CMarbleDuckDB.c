#define _GNU_SOURCE
#include "CMarbleDuckDB.h"

#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

static marble_duckdb functions;
// The directory of the loaded library. That can be a shim whose DuckDB is in a directory of another Python package.
static char directory[PATH_MAX];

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
#ifdef __GLIBC__
  if (dlinfo(library, RTLD_DI_ORIGIN, directory) != 0) return dlerror();
#endif
  return NULL;
}

const marble_scan_hooks_library *marble_duckdb_load_scan_hooks(void) {
  char path[PATH_MAX];
  if (!directory[0] || snprintf(path, sizeof path, "%s/libmarble-duckdb-scans.so", directory) >= (int)sizeof path) {
    return NULL;
  }
  void *library = dlopen(path, RTLD_NOW | RTLD_LOCAL);
  const marble_scan_hooks_library *hooks = library ? dlsym(library, "marble_scan_hooks") : NULL;
  // The C++ API differs between any two versions, and the hooks must not have brought a second copy of DuckDB.
  return hooks && hooks->version == MARBLE_SCAN_HOOKS_VERSION &&
                 dlsym(library, "duckdb_library_version") == (void *)functions.library_version &&
                 strcmp(hooks->duckdb_version, functions.library_version()) == 0
             ? hooks
             : NULL;
}
