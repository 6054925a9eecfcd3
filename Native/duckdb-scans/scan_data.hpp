// What the optimizer knows about one scan, and what it records for the scan's execution.
#pragma once

#include "duckdb/common/types/column/column_data_collection.hpp"
#include "duckdb/function/table_function.hpp"
#include "duckdb/planner/operator/logical_get.hpp"
#include "marble_scan_hooks.h"

namespace marble {
using namespace duckdb;

// Set once, before the first statement.
inline marble_scan_callbacks callbacks;

// Calls a callback whose last parameter is its error, and throws that.
template <class Function, class... Arguments>
auto Checked(Function function, Arguments... arguments) {
  struct Error {
    char *message = nullptr;
    ~Error() { free(message); }
    void Throw() const {
      if (message) throw InvalidInputException(string(message));
    }
  } error;
  if constexpr (std::is_void_v<decltype(function(arguments..., &error.message))>) {
    function(arguments..., &error.message);
    error.Throw();
  } else {
    auto result = function(arguments..., &error.message);
    error.Throw();
    return result;
  }
}

// The keys on the build side of a join, which DuckDB consumes before it starts a scan on the probe side.
struct JoinKeys {
  // The table's columns.
  vector<idx_t> columns;
  vector<LogicalType> types;
  idx_t count_max = 0;
  bool matches_nulls = false;
  mutex lock;
  // Null once there are too many.
  unique_ptr<ColumnDataCollection> keys;
  // Whether a scan has used them. Further keys then belong to the next iteration of a recursive query.
  bool is_used = false;

  void Clear(ClientContext &context) {
    keys = make_uniq<ColumnDataCollection>(BufferAllocator::Get(context), types);
    is_used = false;
  }
};

struct ScanData : TableFunctionData {
  // The bind data of the C API, which owns `binding`.
  shared_ptr<FunctionData> owner;
  void *binding = nullptr;
  marble_table_info table{};
  vector<LogicalType> types;
  vector<bool> is_uuid;

  // Predicates of the plan, from the filters that stay above the scan.
  vector<string> predicates;
  vector<shared_ptr<JoinKeys>> join_keys;
  // The number of rows that a top-N in the scan's pipeline keeps; 0 without one.
  idx_t top_count = 0;
  // Further members of the plan, each with a leading comma.
  string members;
  // Whether this scan returns the partial aggregates of other nodes instead of rows.
  bool is_partials = false;

  // A plan that depends on the table's rows serves one execution. Preparing then only binds a statement.
  bool SupportStatementCache() const override { return table.is_reusable; }
};

inline optional_ptr<ScanData> ScanOf(LogicalOperator &op) {
  if (op.type != LogicalOperatorType::LOGICAL_GET) return nullptr;
  auto &get = op.Cast<LogicalGet>();
  auto data = dynamic_cast<ScanData *>(get.bind_data.get());
  return data && !data->is_partials && !get.ordinality_idx.IsValid() ? data : nullptr;
}

}  // namespace marble
