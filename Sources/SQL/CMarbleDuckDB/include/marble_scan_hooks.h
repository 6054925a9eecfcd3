#pragma once

#include <stdbool.h>
#include <stdint.h>

// The interface between the SQL process and libmarble-duckdb-scans.so (Native/duckdb-scans), which connects marble_scan
// to DuckDB's optimizer. docs/internals/scans.md describes the plan that passes through it.

/// Changes with every change of this file or of the plan.
#define MARBLE_SCAN_HOOKS_VERSION 7
/// Changes if a query for holders, or the states of its aggregates, get another meaning.
#define MARBLE_HOLDER_QUERY_VERSION 3

typedef struct {
  /// Valid as long as the binding.
  const char *name;
  /// The optimizer's estimate, unless it is exact.
  uint64_t row_count;
  /// A join passes at most this many keys to a scan; 0 if the scan can't use them.
  uint64_t key_count_max;
  bool is_row_count_exact;
  /// Whether `bounds` covers all rows.
  bool has_bounds;
  /// Whether other nodes hold rows, and can run queries on them.
  bool has_holders;
  /// Whether a plan stays right if the table gets other rows. That excludes the three flags above.
  bool is_reusable;
} marble_table_info;

/// The range of a column, as 128-bit integers in the stored representation. For strings, the range of their first bytes.
typedef struct {
  uint64_t minimum_low, maximum_low;
  int64_t minimum_high, maximum_high;
  /// For strings: the size of the longest, and an estimate of how many differ, or 0.
  uint32_t length_max, distinct_count;
  bool has_values;
  bool has_nulls;
} marble_column_bounds;

/// Returns the value beyond which a top-N needs no rows, as a constant of the plan; null while there is none. The caller
/// frees it.
typedef char *(*marble_scan_cutoff)(void *context);

/// A callback that fails sets `*error` to a message, which the caller frees.
typedef struct {
  void (*describe)(void *binding, marble_table_info *info);
  /// Whether a column of strings is declared as UUID.
  bool (*is_uuid)(void *binding, uint64_t column);
  /// Returns false if the bounds are unknown. Inexact bounds include all values, but need not occur.
  bool (*bounds)(void *binding, uint64_t column, bool is_exact, marble_column_bounds *bounds);
  /// Starts a scan. `cutoff` may be called only during `advance`.
  void *(*begin)(void *binding, const char *plan, marble_scan_cutoff cutoff, void *context, char **error);
  /// Returns a reader for one thread of a scan.
  void *(*join)(void *scan, char **error);
  /// Moves to the next chunk, and returns its row count; 0 at the end.
  uint64_t (*advance)(void *reader, char **error);
  /// Decodes one of the plan's columns into a duckdb_vector.
  void (*fill)(void *reader, uint64_t position, void *vector, char **error);
  /// Returns a column of partial aggregates as a duckdb_data_chunk, which the caller destroys.
  void *(*convert)(void *reader, uint64_t position, char **error);
  /// Releases a scan or a reader.
  void (*release)(void *object);
} marble_scan_callbacks;

/// The symbol `marble_scan_hooks`.
typedef struct {
  int version;
  /// The result of duckdb_library_version() that the hooks were compiled for.
  const char *duckdb_version;
  /// Extends a duckdb_table_function before it is registered on a duckdb_connection. Returns false on failure.
  bool (*install)(void *connection, void *function, const marble_scan_callbacks *callbacks);
  /// Replaces duckdb_fetch_chunk; it takes a pointer to the duckdb_result.
  void *(*fetch_chunk)(void *result);
  /// Creates the temporary view `FROM function(argument)` without binding it. Returns false on failure, and then sets
  /// whether DuckDB lacked memory.
  bool (*create_view)(void *connection, const char *name, const char *function, int64_t argument, bool *lacks_memory);
  /// Has the effect of BEGIN TRANSACTION READ ONLY. Returns false on failure.
  bool (*begin_read_only)(void *connection);
  /// The duckdb_statement_type of the first of some duckdb_extracted_statements; 0 if it must be prepared.
  int32_t (*executable_type)(void *statements);
  /// Like duckdb_execute_prepared_streaming, for that statement. Returns false if the duckdb_result has an error.
  bool (*execute)(void *connection, void *statements, void *result);
  /// Frees what a completed execution has left in a duckdb_prepared_statement. Returns false if its plan must not run again.
  bool (*release_execution)(void *connection, void *statement);
} marble_scan_hooks_library;
