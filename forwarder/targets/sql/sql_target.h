// A SQL database as a target: each record a row, once, by keys that the database arbitrates.
//
// The records of a window go to the table that takes their subject, in batches of one transaction each (sql_batch.h).
// `delivered` means that the commit was answered. A commit whose answer did not arrive is an error: nothing is known,
// the records come again, and their keys decide. A refusal that may be one record's is found out by sending halves, so
// that the others commit; what no table takes, or a table that cannot keep its promise (no unique key, no
// transactions), holds the lane.
//
// Errors of deliver and probe are `unavailable` and begin with their code. Threads: as Target.
#pragma once

#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>

#include "forwarder/net/bounded_call.h"
#include "forwarder/target.h"
#include "forwarder/targets/sql/sql_batch.h"
#include "forwarder/targets/sql/checks/sql_fill_watch.h"
#include "forwarder/targets/sql/checks/sql_sequence_watch.h"

namespace holdfast {

// Its place in `tables`, of the first that takes the subject.
std::optional<std::size_t> table_for(const std::vector<SqlTable>& tables, std::string_view subject);
// Whether one of the columns has a request's query.
bool stores_query(std::span<const SqlColumn> columns);

class SqlTarget : public Target {
 public:
  // `open` replaces the dialect's own client library.
  SqlTarget(const SqlDialect& dialect, SqlTargetOptions options, OpenSql open = {},
            std::shared_ptr<const TargetStateStore> state = {});

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  Result<void> probe() override;
  // Until a delivery has been answered, it also fails if a table could not take a record.
  Result<void> contact() override;
  // When no call is in progress, the next one returns at once.
  void interrupt() override;
  void disconnect() override;
  void set_device(const DeviceContext& device) override { sequences_.set_spool(device.next_sequence); }

 private:
  struct Looked {  // at a table
    Moment when;
    SqlLayout layout;
  };
  struct Round;
  struct Lot;

  Result<void> connect();
  Result<void> begin();
  Result<void> end(Result<void> result);
  Result<void> deliver_rows(std::span<const Delivery> window, const Report& report);
  void grow(Round& round, std::span<const Delivery> window);
  Result<SqlCarried> await(Round& round, std::future<Result<SqlCarried>>& carrying);
  Result<void> deliver_lot(Lot& lot);
  Result<void> deliver_together(std::span<Lot* const> lots);
  void make_batch(Lot& lot, std::size_t max_rows, std::size_t max_bytes);
  std::optional<SqlRow> make_row(Lot& lot, std::size_t place);
  Result<void> carry_part(Lot& lot, std::span<const SqlRow> rows);
  void watch_sequences(const Lot& lot, std::span<const SqlRow> rows, std::span<const Sequence> stored);
  Result<std::optional<Outcome>> look_at(std::size_t table);
  Result<std::optional<Outcome>> check_server();
  Result<std::optional<Outcome>> check_tables();
  Result<std::optional<Outcome>> refresh(Lot& lot);
  bool must_reconnect();
  bool interrupted();

  const SqlDialect& dialect_;
  const SqlTargetOptions options_;
  const OpenSql open_;
  std::map<std::size_t, Looked> looked_;  // since the connection was made
  std::map<std::size_t, std::vector<SqlType>> last_types_;  // of each table's columns, when it was last inspected
  // The last batch was: so the next will be. Not behind a connect, where what was on its way comes again.
  bool all_new_ = false;
  bool guard_ = false;                 // see SqlDurability
  bool refused_as_read_only_ = false;  // on this connection
  bool delivery_answered_ = false;
  SqlSequenceWatch sequences_;
  SqlFillWatch fills_;
  SqlFailedSearches failed_searches_;

  std::mutex mutex_;
  std::shared_ptr<SqlConnection> connection_;  // replaced by the calling thread only, under the mutex
  bool calling_ = false;
  bool interrupted_ = false;
  std::stop_source stop_;  // of a connect in progress
};

}  // namespace holdfast
