// Splits an aggregate over one scan, so that the holders of remote shards return states instead of rows:
//
//   finalize ← combine ← UNION ALL of: the states of the scan's rows; the holders' states
//
// The scan still returns the rows of the holders that decline.
#pragma once

#include "duckdb/common/type_visitor.hpp"
#include "duckdb/function/aggregate/distributive_functions.hpp"
#include "duckdb/function/builtin_function_lookup.hpp"
#include "duckdb/function/function_binder.hpp"
#include "duckdb/function/scalar/generic_common.hpp"
#include "duckdb/optimizer/column_binding_replacer.hpp"
#include "duckdb/optimizer/optimizer.hpp"
#include "duckdb/planner/binder.hpp"
#include "duckdb/planner/operator/logical_set_operation.hpp"
#include "holder_queries.hpp"
#include "scan_function.hpp"

namespace marble {

class PartialAggregates {
public:
  PartialAggregates(Optimizer &optimizer, LogicalAggregate &aggregate, Pipeline &pipeline)
      : optimizer(optimizer), context(optimizer.context), aggregate(aggregate), pipeline(pipeline), sql(context, pipeline) {}

  // Builds the new operators without changing the plan. Returns false if the aggregate can't be split.
  bool Prepare() {
    bool is_exact = pipeline.is_exact;
    where = sql.Where(is_exact);
    if (!is_exact || aggregate.grouping_sets.size() > 1 || !aggregate.grouping_functions.empty()) return false;
    if (!aggregate.grouping_sets.empty() && aggregate.grouping_sets[0].size() != aggregate.groups.size()) return false;
    for (auto &group : aggregate.groups) {
      if (!AddGroup(*group)) return false;
    }
    for (auto &expr : aggregate.expressions) {
      if (!AddAggregate(expr->Cast<BoundAggregateExpression>())) return false;
    }
    return !selected.empty();
  }

  // Replaces the aggregate, which `slot` holds within `plan`.
  void Apply(unique_ptr<LogicalOperator> &slot, unique_ptr<LogicalOperator> &plan) {
    const vector<ColumnBinding> bindings = aggregate.GetColumnBindings();
    const idx_t cardinality = aggregate.EstimateCardinality(context);
    const LogicalGet &get = pipeline.get;
    vector<string> predicates = Predicates(context, get.GetColumnIds()).Of(get.table_filters);
    predicates.insert(predicates.end(), pipeline.scan.predicates.begin(), pipeline.scan.predicates.end());
    pipeline.scan.members = ",\"where\":" + Quoted(where) + ",\"partials\":{\"select\":" + Quoted(StringUtil::Join(selected, ", ")) +
                            ",\"groups\":" + std::to_string(aggregate.groups.size()) +
                            ",\"predicate\":" + Joined("and", predicates) + "}";

    auto upper = make_uniq<LogicalAggregate>(group_index, combined_index, std::move(combined));
    upper->groups = std::move(groups);
    upper->grouping_sets = aggregate.grouping_sets;
    aggregate.expressions = std::move(exported);
    auto holders = make_uniq<LogicalProjection>(NewIndex(), std::move(received));
    holders->children.push_back(PartialsScan());
    upper->children.push_back(make_uniq<LogicalSetOperation>(union_index, selected.size(), std::move(slot), std::move(holders),
                                                             LogicalOperatorType::LOGICAL_UNION, true));
    upper->SetEstimatedCardinality(cardinality);
    slot = make_uniq<LogicalProjection>(NewIndex(), std::move(results));
    slot->SetEstimatedCardinality(cardinality);
    slot->children.push_back(std::move(upper));

    ColumnBindingReplacer replacer;
    replacer.AddReplacements(bindings, slot->GetColumnBindings());
    replacer.stop_operator = slot.get();
    replacer.VisitOperator(*plan);
  }

private:
  Optimizer &optimizer;
  ClientContext &context;
  LogicalAggregate &aggregate;
  Pipeline &pipeline;
  HolderSQL sql;
  const TableIndex partials_index = NewIndex(), union_index = NewIndex(), group_index = NewIndex(), combined_index = NewIndex();

  // The holders' query, and the types of its columns.
  string where;
  vector<string> selected;
  vector<LogicalType> types;
  // The expressions of the projection of the holders' rows, of the lower and upper aggregates, and of the last projection.
  vector<unique_ptr<Expression>> received, exported, groups, combined, results;

  TableIndex NewIndex() { return optimizer.binder.GenerateTableIndex(); }

  static unique_ptr<Expression> Column(const LogicalType &type, TableIndex table, idx_t position) {
    return make_uniq<BoundColumnRefExpression>(type, ColumnBinding(table, ProjectionIndex(position)));
  }

  // Whether values have a bounded size, and pass through Arrow unchanged.
  static bool IsTransferable(const LogicalType &type) {
    return !TypeVisitor::Contains(type, [](const LogicalType &part) {
      switch (part.id()) {
      case LogicalTypeId::VARCHAR: return !StringType::GetCollation(part).empty();
      case LogicalTypeId::STRUCT:
      case LogicalTypeId::BOOLEAN:
      case LogicalTypeId::FLOAT:
      case LogicalTypeId::DOUBLE:
      case LogicalTypeId::TIME:
      case LogicalTypeId::BLOB:
      case LogicalTypeId::UUID:
      case LogicalTypeId::ENUM: return false;
      default: return !IsExactNumber(part) && MomentUnit(part) == 0;
      }
    });
  }

  bool AddGroup(const Expression &group) {
    auto text = sql.Key(group);
    if (!text) return false;
    auto expr = pipeline.Inline(group);
    if (!expr) return false;
    auto &sent = HolderSQL::Uncompressed(expr);
    const LogicalType type = sent->GetReturnType();
    if (!IsTransferable(type) || type.id() == LogicalTypeId::STRUCT) return false;
    sent = Column(type, partials_index, selected.size());
    results.push_back(Column(group.GetReturnType(), group_index, groups.size()));
    groups.push_back(Column(group.GetReturnType(), union_index, selected.size()));
    received.push_back(std::move(expr));
    selected.push_back(*text);
    types.push_back(type);
    return true;
  }

  bool AddAggregate(const BoundAggregateExpression &call) {
    if (call.IsDistinct() || call.GetOrderBys() || call.StateExportMode() != AggregateStateExportMode::NONE ||
        !call.Function().HasGetStateTypeCallback() || !call.Function().HasStateCombineCallback()) {
      return false;
    }
    auto inlined = pipeline.Inline(call);
    auto text = inlined ? sql.Text(*inlined) : optional<string>();
    if (!text) return false;
    auto lower = ExportAggregateFunction::Bind(unique_ptr_cast<Expression, BoundAggregateExpression>(call.Copy()));
    const LogicalType state = lower->GetReturnType();
    if (!state.IsAggregateState() || !IsTransferable(state)) return false;
    vector<unique_ptr<Expression>> arguments;
    arguments.push_back(Column(state, union_index, selected.size()));
    auto upper = FunctionBinder(context).BindAggregateFunction(GetBuiltinAggregateFunction(context, CombineAggrFun::Name, {state}),
                                                               std::move(arguments));
    auto result = optimizer.BindScalarFunction("finalize", Column(upper->GetReturnType(), combined_index, combined.size()));
    if (result->GetReturnType() != call.GetReturnType()) return false;
    results.push_back(std::move(result));
    combined.push_back(std::move(upper));
    exported.push_back(std::move(lower));
    received.push_back(Column(state, partials_index, selected.size()));
    // DuckDB can't cast a state that is a single timestamp, for example, but converts it to Arrow.
    const LogicalType layout = LayoutOf(state);
    const bool has_cast = layout.IsNumeric() || layout.id() == LogicalTypeId::STRUCT;
    selected.push_back(has_cast ? "CAST(" + *text + " EXPORT_STATE AS " + layout.ToString() + ")" : *text + " EXPORT_STATE");
    types.push_back(state);
    return true;
  }

  unique_ptr<LogicalOperator> PartialsScan() {
    auto data = make_uniq<ScanData>();
    data->owner = pipeline.scan.owner;
    data->binding = pipeline.scan.binding;
    data->table.name = pipeline.scan.table.name;
    data->types = types;
    data->members = pipeline.scan.members;
    data->is_partials = true;
    vector<Identifier> names;
    for (idx_t i = 0; i < types.size(); i++) names.push_back(Identifier("#" + std::to_string(i)));
    auto get = make_uniq<LogicalGet>(partials_index, BoundTableFunction(PartialsFunction()), std::move(data), types, names);
    for (idx_t i = 0; i < types.size(); i++) get->AddColumnId(i);
    return std::move(get);
  }
};

}  // namespace marble
