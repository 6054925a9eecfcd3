// Executes scans. The node skips rows by the plan's predicates, and DuckDB's own code applies the filters to the rest.
#pragma once

#include "duckdb/main/capi/capi_internal.hpp"
#include "duckdb/main/capi/capi_internal_table.hpp"
#include "duckdb/planner/table_filter_state.hpp"
#include "duckdb/storage/table/column_segment.hpp"
#include "join_keys.hpp"
#include "reused_dictionary.hpp"
#include "statistics.hpp"

namespace marble {

struct Release {
  void operator()(void *object) const { callbacks.release(object); }
};
using Handle = std::unique_ptr<void, Release>;

class Scan : public GlobalTableFunctionState {
public:
  const ScanData &data;
  const vector<ColumnIndex> columns;
  const optional_ptr<TableFilterSet> filters;

  Scan(const ScanData &data, TableFunctionInitInput &input) : data(data), columns(input.column_indexes), filters(input.filters) {
    if (!filters || data.top_count == 0) return;
    for (auto &entry : *filters) {
      FindCutoff(*entry.Filter().Cast<ExpressionFilter>().expr, columns[entry.GetIndex().GetIndex()].GetPrimaryIndex(), false);
    }
  }

  // A scan for a top-N decides after each range of values whether it needs the next one.
  idx_t MaxThreads() const override { return cutoff || data.is_partials ? 1 : MAX_THREADS; }

  // The scan starts with the first request for rows, because only then are the joins above it certain to have their keys.
  Handle Join(ClientContext &context) {
    lock_guard<mutex> guard(lock);
    if (!handle) handle.reset(Checked(callbacks.begin, data.binding, Plan(context).c_str(), &Cutoff, static_cast<void *>(this)));
    return Handle(Checked(callbacks.join, handle.get()));
  }

private:
  mutex lock;
  shared_ptr<DynamicFilterData> cutoff;
  string order;
  Handle handle;

  // A top-N pushes `optional(dynamic(column))`, or with NULLS FIRST `optional(column IS NULL OR dynamic(column))`.
  void FindCutoff(const Expression &expr, idx_t column, bool keeps_nulls) {
    if (auto child = ExpressionFilter::GetOptionalFilterChild(expr)) return FindCutoff(*child, column, keeps_nulls);
    if (expr.GetExpressionClass() == ExpressionClass::BOUND_CONJUNCTION) {
      auto &children = expr.Cast<BoundConjunctionExpression>().GetChildren();
      if (expr.GetExpressionType() == ExpressionType::CONJUNCTION_AND) {
        for (auto &child : children) FindCutoff(*child, column, keeps_nulls);
      } else if (children.size() == 2 && children[0]->GetExpressionType() == ExpressionType::OPERATOR_IS_NULL) {
        FindCutoff(*children[1], column, true);
      }
      return;
    }
    if (cutoff || !Operands::IsCall(expr, DynamicFilterScalarFun::NAME)) return;
    auto &call = expr.Cast<BoundFunctionExpression>();
    if (!call.BindInfo() || call.GetChildren()[0]->GetExpressionClass() != ExpressionClass::BOUND_REF) return;
    cutoff = call.BindInfo()->Cast<DynamicFilterFunctionData>().filter_data;
    if (!cutoff) return;
    const bool is_descending = cutoff->comparison_type == ExpressionType::COMPARE_GREATERTHAN ||
                               cutoff->comparison_type == ExpressionType::COMPARE_GREATERTHANOREQUALTO;
    order = ",\"order\":{\"column\":" + std::to_string(column) + ",\"count\":" + std::to_string(data.top_count) +
            ",\"descending\":" + (is_descending ? "true" : "false") + ",\"nulls_first\":" + (keeps_nulls ? "true" : "false") + "}";
  }

  static char *Cutoff(void *context) {
    auto &cutoff = static_cast<Scan *>(context)->cutoff;
    if (!cutoff || !cutoff->initialized) return nullptr;
    std::lock_guard<annotated_shared_mutex> guard(cutoff->lock);
    const string constant = Constant(cutoff->constant);
    return constant.empty() ? nullptr : strdup(Quoted(constant).c_str());
  }

  string Plan(ClientContext &context) const {
    vector<string> numbers, predicates = data.predicates;
    for (auto &column : columns) numbers.push_back(column.IsVirtualColumn() ? "null" : std::to_string(column.GetPrimaryIndex()));
    if (filters) {
      for (auto &predicate : Predicates(context, columns).Of(*filters)) predicates.push_back(predicate);
    }
    for (auto &keys : data.join_keys) predicates.push_back(PredicateOf(*keys));
    return "{\"columns\":[" + StringUtil::Join(numbers, ",") + "],\"predicate\":" + Joined("and", predicates) + order +
           data.members + (data.is_partials ? ",\"is_partials\":true}" : "}");
  }
};

// One thread of a scan.
class Reader : public LocalTableFunctionState {
public:
  Reader(ClientContext &context, Scan &scan) : scan(scan), is_filled(scan.columns.size()), dictionaries(scan.columns.size()) {
    if (!scan.filters) return;
    idx_t safe_count = 0;
    for (auto &entry : *scan.filters) {
      if (ExpressionFilter::IsRootNonSelectivityOptionalFilter(entry.Filter())) continue;
      auto state = TableFilterState::Initialize(context, entry.Filter());
      // A filter that can fail must not see the rows that the others remove.
      const auto place = state->can_throw ? filters.end() : filters.begin() + safe_count++;
      filters.emplace(place, entry.GetIndex().GetIndex(), std::move(state));
    }
  }

  // Decodes the filters' columns first, and the others only for chunks with a match.
  void ReadRows(ClientContext &context, DataChunk &output) {
    while (const idx_t count = Advance(context)) {
      std::fill(is_filled.begin(), is_filled.end(), false);
      SelectionVector selection;
      idx_t selected_count = count;
      for (auto &[position, state] : filters) {
        if (selected_count == 0) break;
        Fill(context, output, position, count);
        ColumnSegment::FilterSelection(selection, output.data[position], *state, count, selected_count);
      }
      if (selected_count == 0) {
        output.Reset();
        context.InterruptCheck();
        continue;
      }
      for (idx_t position = 0; position < is_filled.size(); position++) Fill(context, output, position, count);
      output.SetChildCardinality(count);
      if (selected_count < count) output.Slice(selection, selected_count);
      return;
    }
  }

  // The holders' results have Arrow's types, from which a cast restores DuckDB's.
  void ReadPartials(ClientContext &context, DataChunk &output);

private:
  Scan &scan;
  Handle handle;
  vector<std::pair<idx_t, unique_ptr<TableFilterState>>> filters;
  vector<bool> is_filled;
  vector<ReusedDictionary> dictionaries;

  idx_t Advance(ClientContext &context) {
    if (!handle) handle = scan.Join(context);
    return Checked(callbacks.advance, handle.get());
  }

  void Decode(idx_t position, Vector &vector, idx_t count) {
    Checked(callbacks.fill, handle.get(), position, static_cast<void *>(&vector));
    if (vector.GetVectorType() == VectorType::FLAT_VECTOR) FlatVector::SetSize(vector, count_t(count));
    dictionaries[position].Identify(vector);
  }

  void Fill(ClientContext &context, DataChunk &output, idx_t position, idx_t count) {
    if (is_filled[position]) return;
    is_filled[position] = true;
    const ColumnIndex &column = scan.columns[position];
    Vector &vector = output.data[position];
    if (column.IsVirtualColumn()) return vector.Reference(Value(vector.GetType()), count_t(count));
    if (!scan.data.is_uuid[column.GetPrimaryIndex()]) return Decode(position, vector, count);
    Vector texts(LogicalType::VARCHAR);
    Decode(position, texts, count);
    VectorOperations::Cast(context, texts, vector, count);
  }
};

inline void Reader::ReadPartials(ClientContext &context, DataChunk &output) {
  const idx_t count = Advance(context);
  if (count == 0) return;
  for (idx_t position = 0; position < output.ColumnCount(); position++) {
    unique_ptr<DataChunk> received(static_cast<DataChunk *>(Checked(callbacks.convert, handle.get(), position)));
    Vector values(LayoutOf(output.data[position].GetType()));
    VectorOperations::Cast(context, received->data[0], values, count);
    output.data[position].Reinterpret(values);
  }
  output.SetChildCardinality(count);
}

inline void SetExecution(TableFunction &function) {
  function.init_global = [](ClientContext &, TableFunctionInitInput &input) -> unique_ptr<GlobalTableFunctionState> {
    return make_uniq<Scan>(input.bind_data->Cast<ScanData>(), input);
  };
  function.init_local = [](ExecutionContext &context, TableFunctionInitInput &,
                           GlobalTableFunctionState *scan) -> unique_ptr<LocalTableFunctionState> {
    return make_uniq<Reader>(context.client, scan->Cast<Scan>());
  };
  function.function = [](ClientContext &context, TableFunctionInput &input, DataChunk &output) {
    auto &reader = input.local_state->Cast<Reader>();
    input.bind_data->Cast<ScanData>().is_partials ? reader.ReadPartials(context, output) : reader.ReadRows(context, output);
  };
  function.to_string = [](TableFunctionToStringInput &input) {
    InsertionOrderPreservingMap<string> result;
    result["Table"] = input.bind_data->Cast<ScanData>().table.name;
    return result;
  };
  function.projection_pushdown = true;
}

inline TableFunction PartialsFunction() {
  TableFunction function("marble_partial_aggregates", {}, nullptr);
  SetExecution(function);
  return function;
}

// Keeps the C API's bind function of marble_scan, and replaces the others.
inline void Extend(TableFunction &function) {
  static const table_function_bind_t bind = function.bind;
  function.bind = [](ClientContext &context, TableFunctionBindInput &input, vector<LogicalType> &types,
                     vector<Identifier> &names) -> unique_ptr<FunctionData> {
    auto data = make_uniq<ScanData>();
    data->owner = bind(context, input, types, names);
    data->binding = data->owner->Cast<CTableBindData>().bind_data;
    callbacks.describe(data->binding, &data->table);
    for (idx_t column = 0; column < types.size(); column++) {
      // With a cast in the table's view instead, filters and join keys would not reach the column.
      data->is_uuid.push_back(types[column].id() == LogicalTypeId::VARCHAR && callbacks.is_uuid(data->binding, column));
      if (data->is_uuid.back()) types[column] = LogicalType::UUID;
    }
    data->types = types;
    return std::move(data);
  };
  function.cardinality = [](ClientContext &, const FunctionData *data) {
    auto &table = data->Cast<ScanData>().table;
    // A maximum lets DuckDB choose aggregates whose states differ from those of the holders.
    return table.has_bounds ? make_uniq<NodeStatistics>(table.row_count, table.row_count) : make_uniq<NodeStatistics>(table.row_count);
  };
  // Without it, DuckDB reads the first column to count rows.
  function.get_virtual_columns = [](ClientContext &, optional_ptr<FunctionData>) {
    virtual_column_map_t columns;
    columns.insert({COLUMN_IDENTIFIER_EMPTY, TableColumn("", LogicalType::BOOLEAN)});
    return columns;
  };
  function.statistics = ColumnStatistics;
  function.filter_pushdown = true;
  SetExecution(function);
}

}  // namespace marble
