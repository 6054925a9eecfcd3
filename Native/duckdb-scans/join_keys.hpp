// Passes the keys of a join's build side to the scan on its probe side.
//
// DuckDB's own join filters list at most 50 keys, one column at a time, and omit some kinds of join.
#pragma once

#include "duckdb/common/vector_operations/vector_operations.hpp"
#include "duckdb/execution/expression_executor_state.hpp"
#include "pipeline.hpp"
#include "predicates.hpp"

namespace marble {

struct KeyCollector : FunctionData {
  shared_ptr<JoinKeys> target;

  explicit KeyCollector(shared_ptr<JoinKeys> target) : target(std::move(target)) {}
  unique_ptr<FunctionData> Copy() const override { return make_uniq<KeyCollector>(target); }
  bool Equals(const FunctionData &other) const override { return target == other.Cast<KeyCollector>().target; }

  // A filter that accepts every row.
  static void Collect(DataChunk &keys, ExpressionState &state, Vector &result) {
    JoinKeys &target = *state.expr.Cast<BoundFunctionExpression>().BindInfo()->Cast<KeyCollector>().target;
    result.Reference(Value::BOOLEAN(true), count_t(keys.size()));
    lock_guard<mutex> guard(target.lock);
    if (std::exchange(target.is_used, false) && target.keys) target.keys->Reset();
    if (target.keys && target.keys->Count() + keys.size() > target.count_max) target.keys.reset();
    if (target.keys) target.keys->Append(keys);
  }
};

// Does nothing unless the probe side is a scan whose rows matter only if they have a match.
inline void CollectJoinKeys(ClientContext &context, LogicalComparisonJoin &join) {
  const JoinType type = join.join_type;
  if (type != JoinType::INNER && type != JoinType::SEMI && type != JoinType::RIGHT && type != JoinType::RIGHT_SEMI &&
      type != JoinType::RIGHT_ANTI) {
    return;
  }
  auto probe = Pipeline::EndingWith(*join.children[0], true);
  if (!probe || probe->scan.table.key_count_max == 0) return;
  auto target = make_shared_ptr<JoinKeys>();
  vector<unique_ptr<Expression>> keys;
  vector<LogicalType> types;
  for (auto &condition : join.conditions) {
    if (!condition.IsComparison() || condition.GetRHS().IsVolatile()) continue;
    const bool matches_nulls = condition.GetComparisonType() == ExpressionType::COMPARE_NOT_DISTINCT_FROM;
    if (!matches_nulls && condition.GetComparisonType() != ExpressionType::COMPARE_EQUAL) continue;
    auto probed = probe->Inline(condition.GetLHS());
    auto operands = probed ? Operands(context, probe->get.GetColumnIds()).FindExact(*probed) : vector<Operand>();
    if (operands.empty()) continue;
    for (auto &operand : operands) target->columns.push_back(operand.column);
    target->matches_nulls |= matches_nulls;
    keys.push_back(condition.GetRHS().Copy());
    types.push_back(keys.back()->GetReturnType());
  }
  if (keys.empty()) return;
  target->count_max = probe->scan.table.key_count_max;
  target->types = types;
  target->Clear(context);
  ScalarFunction function("marble_join_keys", types, LogicalType::BOOLEAN, KeyCollector::Collect);
  function.SetVolatile();
  function.SetNullHandling(FunctionNullHandling::SPECIAL_HANDLING);
  auto filter = make_uniq<LogicalFilter>();
  filter->expressions.push_back(
      make_uniq<BoundFunctionExpression>(BoundScalarFunction(function), std::move(keys), make_uniq<KeyCollector>(target)));
  // The physical planner chooses the join's algorithm by this estimate.
  filter->SetEstimatedCardinality(join.children[1]->EstimateCardinality(context));
  filter->children.push_back(std::move(join.children[1]));
  join.children[1] = std::move(filter);
  probe->scan.join_keys.push_back(target);
}

// The predicate for the keys, once the build side is complete.
inline string PredicateOf(JoinKeys &collected) {
  const string any = Joined("and", {});
  lock_guard<mutex> guard(collected.lock);
  if (!collected.keys) return any;
  collected.is_used = true;
  Membership membership(collected.columns);
  vector<Value> key;
  for (auto &chunk : collected.keys->Chunks()) {
    for (idx_t row = 0; row < chunk.size(); row++) {
      key.clear();
      for (auto &column : chunk.data) key.push_back(column.GetValue(row));
      const bool has_null = std::any_of(key.begin(), key.end(), [](const Value &value) { return value.IsNull(); });
      if (has_null && !collected.matches_nulls) continue;
      for (auto &value : key) {
        if (!membership.Add(value)) return any;
      }
    }
  }
  return membership.Finish();
}

}  // namespace marble
