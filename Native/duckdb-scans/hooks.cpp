// The entry point of libmarble-duckdb-scans.so, and the optimizer pass that prepares a plan's scans.
//
// The library is one translation unit, because most of its compile time goes to DuckDB's headers.

#include "duckdb/main/config.hpp"
#include "duckdb/main/connection.hpp"
#include "duckdb/optimizer/optimizer_extension.hpp"
#include "eviction_queues.hpp"
#include "kept_plans.hpp"
#include "partial_aggregates.hpp"
#include "result_stream.hpp"
#include "statements.hpp"
#include "truncation_guard.hpp"

namespace marble {
namespace {

// Runs after DuckDB's own optimizers, so no operator moves afterward.
class ScanPlanner {
public:
  ScanPlanner(Optimizer &optimizer, unique_ptr<LogicalOperator> &plan)
      : optimizer(optimizer), context(optimizer.context), plan(plan) {}

  void Run() {
    if (auto pipeline = Pipeline::EndingWith(*plan)) return Prepare(*pipeline, nullptr);
    PrepareInputs(plan);
    CollectKeys(*plan);
  }

private:
  // Larger results gain too little from stopping early to give up the scan's other threads.
  static constexpr idx_t kTopCountMax = 100000;

  Optimizer &optimizer;
  ClientContext &context;
  unique_ptr<LogicalOperator> &plan;

  void PrepareInputs(unique_ptr<LogicalOperator> &slot) {
    LogicalOperator &op = *slot;
    if (op.type == LogicalOperatorType::LOGICAL_TOP_N) {
      auto &top = op.Cast<LogicalTopN>();
      auto pipeline = Pipeline::EndingWith(*op.children[0], true);
      if (pipeline && top.limit + top.offset <= kTopCountMax) pipeline->scan.top_count = top.limit + top.offset;
    }
    for (auto &child : op.children) {
      auto pipeline = Pipeline::EndingWith(*child);
      if (!pipeline) {
        PrepareInputs(child);
        continue;
      }
      Prepare(*pipeline, &op);
      if (op.type == LogicalOperatorType::LOGICAL_AGGREGATE_AND_GROUP_BY) return ReduceAggregate(slot, *pipeline);
    }
  }

  void Prepare(Pipeline &pipeline, optional_ptr<LogicalOperator> consumer) {
    const Predicates predicates(context, pipeline.get.GetColumnIds());
    for (auto &filter : pipeline.filters) pipeline.scan.predicates.push_back(predicates.Of(*filter));
    if (pipeline.scan.table.has_holders) Attempt([&] { return AddHolderClauses(context, pipeline, consumer), true; });
    if (!consumer || !pipeline.is_exact || !pipeline.filters.empty() || pipeline.get.table_filters.HasFilters()) return;
    const auto count = RowLimit(*consumer);
    if (count && *count <= kTopCountMax) pipeline.scan.members += ",\"row_limit\":" + std::to_string(*count);
  }

  void ReduceAggregate(unique_ptr<LogicalOperator> &slot, Pipeline &pipeline) {
    auto &aggregate = slot->Cast<LogicalAggregate>();
    if (auto result = Precomputed(aggregate, pipeline, optimizer.binder.GenerateTableIndex())) {
      slot = std::move(result);
    } else if (pipeline.scan.table.has_holders) {
      PartialAggregates partials(optimizer, aggregate, pipeline);
      if (Attempt([&] { return partials.Prepare(); })) partials.Apply(slot, plan);
    }
  }

  void CollectKeys(LogicalOperator &op) {
    for (auto &child : op.children) CollectKeys(*child);
    if (op.type == LogicalOperatorType::LOGICAL_COMPARISON_JOIN) CollectJoinKeys(context, op.Cast<LogicalComparisonJoin>());
  }

  // DuckDB throws for some expressions that have no SQL, and for states that it can't combine.
  template <class Step>
  static bool Attempt(Step step) {
    try {
      return step();
    } catch (const Exception &) {
      return false;
    }
  }
};

bool Install(void *connection, void *function, const marble_scan_callbacks *given) {
  try {
    callbacks = *given;
    OptimizerExtension extension;
    extension.pre_optimize_function = [](OptimizerExtensionInput &input, unique_ptr<LogicalOperator> &) {
      EvictionQueues::Purge(input.context);
      TruncationGuard::Install(input.optimizer);
    };
    extension.optimize_function = [](OptimizerExtensionInput &input, unique_ptr<LogicalOperator> &plan) {
      ScanPlanner(input.optimizer, plan).Run();
    };
    OptimizerExtension::Register(DBConfig::GetConfig(ContextOf(connection)), extension);
    Extend(*static_cast<TableFunction *>(function));
    return true;
  } catch (const std::exception &) {
    return false;
  }
}

}  // namespace
}  // namespace marble

extern "C" __attribute__((visibility("default"))) const marble_scan_hooks_library marble_scan_hooks = {
    MARBLE_SCAN_HOOKS_VERSION, MARBLE_DUCKDB_VERSION, marble::Install, marble::FetchChunk,
    marble::CreateView, marble::BeginReadOnly, marble::ExecutableType, marble::Execute,
    marble::ReleaseExecution};
