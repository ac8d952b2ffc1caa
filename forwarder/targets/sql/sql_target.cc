#include "forwarder/targets/sql/sql_target.h"

#include <algorithm>
#include <future>
#include <system_error>
#include <tuple>

#include "forwarder/code.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/origin.h"
#include "forwarder/send_queue.h"
#include "forwarder/targets/sql/checks/sql_inspection.h"
#include "forwarder/targets/sql/checks/sql_privileges.h"
#include "forwarder/targets/sql/model/sql_json.h"
#include "forwarder/targets/sql/model/sql_version.h"
#include "spool/base/ascii.h"
#include "spool/base/new_stop_source.h"
#include "spool/record/identity.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

using std::chrono::steady_clock;

// Records that were refused one by one, with none taken, before the rest of a batch is spared the same: what refuses
// them is then hardly theirs.
constexpr std::size_t kRefusedAlone = 16;
// Of the longest statement that a server takes: as much a batch has, whatever batch_bytes says.
constexpr std::size_t kStatementShare = 2;

Error interrupted_error() {
  return {ErrorKind::unavailable, "interrupted"};
}

// On a thread of its own, if there is one to be had; else by who waits for it.
std::future<Result<SqlCarried>> start(const std::function<Result<SqlCarried>()>& work) {
  try {
    return std::async(std::launch::async, work);
  } catch (const std::system_error&) {
  }
  return std::async(std::launch::deferred, work);
}

void omit_optional_payload(const SqlTable& table, SqlRow& record) {
  std::vector<SqlValue>& values = record.items.empty() ? record.values : record.items.front().values;
  for (std::size_t i = 0; i < values.size(); ++i) {
    if (!table.columns[i].is_optional || !table.columns[i].is_whole_payload()) continue;
    record.bytes -= values[i].view().size();
    values[i] = sql_null();
  }
}

// Returns whether a column that may round had an Infinity.
bool drop_infinity(const SqlTable& table, SqlRow& row) {
  bool dropped = false;
  for (SqlRow& item : row.items) dropped |= drop_infinity(table, item);
  for (std::size_t i = 0; row.finite && i < row.values.size(); ++i) {
    auto finite = without_infinity(row.values[i]);
    if (!finite || !table.columns[i].may_drop_infinity() || !table.columns[i].reads_json()) continue;
    row.values[i] = *std::move(finite);
    dropped = true;
  }
  return dropped;
}

bool stores_file(std::span<const SqlColumn> columns) {
  return std::ranges::any_of(columns, [](const SqlColumn& column) { return column.uses(ColumnSource::file); });
}

std::string inbox_destination(const SqlTable& table) {
  return "inbox of " + table.name;
}

// Only a record shows that its producer chooses the keys, because a gateway does not know its devices' settings.
void note_missing_inbox(RetentionCheck& retention, const SqlTable& table) {
  (void)retention.verify(inbox_destination(table), system_clock(), [&] {
    return std::vector<RetentionFinding>{
        {Risk::unverified, "table_definition",
         "table " + table.name + " has no usable inbox, so a repeat through another device can overwrite a newer " +
             "row; create table " + table.inbox + " with the columns and grants that `holdfast target schema` prints"}};
  });
}

}  // namespace

// The records of a window that go to one table, and have the same urgency and refill.
struct SqlTarget::Lot {
  std::size_t number = 0;
  SqlTable table;  // with the optional columns of `layout`
  Round& round;
  bool urgent = false;
  RefillId refill = 0;
  std::vector<std::size_t> places = {};
  std::size_t made = 0;  // of the places: into rows
  std::vector<SqlRow> next = {};
  std::optional<SqlRow> beyond = std::nullopt;  // made, and too large to go with the next
  SqlLayout layout = {};
  // Rejected or held because of a column. They are reported once it is certain that the table has not changed.
  std::vector<std::pair<std::size_t, Outcome>> misfits = {};
  // Of the batch that goes, or is being taken apart.
  bool expected_new = false;
  std::size_t refused_alone = 0;
  bool taken = false;
  bool refused = false;

  void settle(std::span<const SqlRow> of, const Outcome& outcome) const;
  void unmake();
  bool is_pending() const { return !next.empty() || beyond || made < places.size() || !misfits.empty(); }
  void hold_pending(const Outcome& hold);
};

// One delivery. What became of a batch is told while the next one is on its way: the forwarder settles and reads then,
// and a near database does nothing while it waits for us.
struct SqlTarget::Round {
  enum class Progress : std::uint8_t { waiting, sent, reported };

  const SqlTarget& target;
  const Report& report_to;
  std::span<const Delivery> window = {};
  // By urgency, refill and the number of their table.
  std::map<std::tuple<bool, RefillId, std::size_t>, Lot> lots = {};
  std::vector<std::pair<std::size_t, Outcome>> known = {};  // by place, not told yet
  std::vector<Progress> progress = {};                      // by place

  // A retry that is noted as unsent would count as no attempt, although the server was asked about the table.
  void report(std::size_t place, Outcome outcome) {
    const bool unsent = std::exchange(progress[place], Progress::reported) == Progress::waiting;
    if (unsent && outcome.kind != OutcomeKind::retry) target.note_unsent(place);
    if (unsent) outcome.not_stored = true;
    report_to(place, outcome);
  }
  void tell() {
    for (auto& [place, outcome] : std::exchange(known, {})) report(place, std::move(outcome));
  }
  void note_sent(std::span<const SqlRow> rows) {
    for (const SqlRow& row : rows) progress[row.place] = Progress::sent;
  }
  bool has_urgent() const {
    const auto waits = [](const auto& entry) { return entry.second.urgent && entry.second.is_pending(); };
    return std::ranges::any_of(lots, waits);
  }
};

void SqlTarget::Lot::settle(std::span<const SqlRow> of, const Outcome& outcome) const {
  for (const SqlRow& row : of) round.known.emplace_back(row.place, outcome);
}

// Returns the rows that were made but not sent to the pending places, in their original order.
void SqlTarget::Lot::unmake() {
  for (const SqlRow& row : std::exchange(next, {})) places[--made] = row.place;
  if (beyond) places[--made] = beyond->place;
  beyond.reset();
  for (const auto& misfit : std::exchange(misfits, {})) places[--made] = misfit.first;
  std::sort(places.begin() + static_cast<std::ptrdiff_t>(made), places.end());
}

void SqlTarget::Lot::hold_pending(const Outcome& hold) {
  unmake();
  while (made < places.size()) round.known.emplace_back(places[made++], hold);
}

bool stores_query(std::span<const SqlColumn> columns) {
  return std::ranges::any_of(columns, [](const SqlColumn& column) {
    return column.uses(ColumnSource::query) || equal_ignoring_case(column.header, kPathHeader);
  });
}

std::optional<std::size_t> table_for(const std::vector<SqlTable>& tables, std::string_view subject) {
  for (std::size_t i = 0; i < tables.size(); ++i) {
    if (any_pattern_matches(tables[i].subjects, subject)) return i;
  }
  return std::nullopt;
}

SqlTarget::SqlTarget(const SqlDialect& dialect, SqlTargetOptions options, OpenSql open,
                     std::shared_ptr<const TargetStateStore> state)
    : dialect_(dialect),
      options_(std::move(options)),
      open_(open ? std::move(open) : dialect.open(options_.server)),
      fills_(options_.tables, std::move(state), retention()) {}

bool SqlTarget::interrupted() {
  const std::lock_guard lock(mutex_);
  return interrupted_;
}

Result<void> SqlTarget::begin() {
  const std::lock_guard lock(mutex_);
  if (std::exchange(interrupted_, false)) return interrupted_error();
  calling_ = true;
  stop_ = new_stop_source();
  return {};
}

// After a failover the address may lead to another server, which only a new connection finds.
bool SqlTarget::must_reconnect() {
  return refused_as_read_only_ || (connection_->read_only() && !retention().allows_discard());
}

Result<void> SqlTarget::end(Result<void> result) {
  std::shared_ptr<SqlConnection> closed;  // destroyed after the lock is released
  const std::lock_guard lock(mutex_);
  if (connection_ && must_reconnect()) closed = std::move(connection_);
  calling_ = false;
  if (std::exchange(interrupted_, false) && !result.ok()) return interrupted_error();
  return result;
}

Result<void> SqlTarget::connect() {
  if (connection_ && connection_->alive()) return {};
  std::shared_ptr<SqlConnection> old;  // goes after the lock
  std::stop_token stop;
  {
    const std::lock_guard lock(mutex_);
    old = std::move(connection_);
    stop = stop_.get_token();
  }
  old.reset();
  looked_.clear();
  retention().expire();
  refused_as_read_only_ = false;
  all_new_ = false;
  auto opened = open_(stop);
  if (!opened.ok()) return opened.error();
  const std::lock_guard lock(mutex_);
  connection_ = *std::move(opened);
  if (interrupted_) return interrupted_error();
  return {};
}

Result<void> SqlTarget::deliver(std::span<const Delivery> window, const Report& report) {
  if (window.empty()) return {};
  auto result = begin();
  if (result.ok()) result = connect();
  if (!result.ok()) note_unsent(0, window.size());
  if (result.ok()) result = deliver_rows(window, report);
  delivery_answered_ = delivery_answered_ || result.ok();
  return end(std::move(result));
}

Result<void> SqlTarget::deliver_rows(std::span<const Delivery> window, const Report& report) {
  Round round{*this, report};
  Result<void> result;
  for (grow(round, window); result.ok();) {
    std::vector<Lot*> pending;
    const bool urgent = round.has_urgent();
    for (auto& [key, lot] : round.lots) {
      if (lot.is_pending() && lot.urgent == urgent) pending.push_back(&lot);
    }
    if (!pending.empty()) {
      const bool together = pending.size() > 1 && connection_->always_begins();
      result = together ? deliver_together(pending) : deliver_lot(*pending[0]);
      continue;
    }
    const std::size_t before = round.window.size();
    round.tell();
    grow(round, grown(round.window));
    if (round.window.size() == before) return {};
  }
  round.tell();
  for (std::size_t place = 0; place < round.progress.size(); ++place) {
    if (round.progress[place] == Round::Progress::waiting) note_unsent(place);
  }
  return result;
}

void SqlTarget::grow(Round& round, std::span<const Delivery> window) {
  std::size_t place = round.window.size();
  round.progress.resize(window.size());
  for (round.window = window; place < window.size(); ++place) {
    const auto number = table_for(options_.tables, window[place].record->envelope.subject);
    if (number) {
      const bool urgent = urgent_first() && is_urgent(*window[place].record);
      const RefillId refill = window[place].record->refill;
      const std::tuple key{urgent, refill, *number};
      auto lot = round.lots.find(key);
      if (lot == round.lots.end())
        lot = round.lots.emplace(key, Lot{*number, options_.tables[*number], round, urgent, refill}).first;
      lot->second.places.push_back(place);
    } else {
      round.report(place, hold_lane("no_table_for_subject"));
    }
  }
}

// The connection is busy until then, but the window can grow.
Result<SqlCarried> SqlTarget::await(Round& round, std::future<Result<SqlCarried>>& carrying) {
  while (carrying.wait_for(kGrowInterval) == std::future_status::timeout) grow(round, grown(round.window));
  return carrying.get();
}

Result<void> SqlTarget::deliver_lot(Lot& lot) {
  while (lot.is_pending() && (lot.urgent || !lot.round.has_urgent())) {
    const auto hold = refresh(lot);
    if (!hold.ok()) return hold.error();
    if (*hold) {
      lot.hold_pending(**hold);
      return {};
    }
    make_batch(lot, options_.batch, options_.batch_bytes);
    if (lot.next.empty()) continue;
    const std::vector<SqlRow> rows = std::exchange(lot.next, {});
    lot.expected_new = std::exchange(all_new_, true);
    lot.refused_alone = 0;
    lot.taken = lot.refused = false;
    HOLDFAST_TRY(carry_part(lot, rows));
  }
  return {};
}

// One transaction, which the tables share evenly. If it is refused, each table's rows are sent on their own.
Result<void> SqlTarget::deliver_together(std::span<Lot* const> lots) {
  std::vector<std::pair<Lot*, std::vector<SqlRow>>> parts;
  std::size_t rows_left = options_.batch, bytes_left = options_.batch_bytes;
  for (std::size_t i = 0; i < lots.size() && rows_left > 0 && bytes_left > 0; ++i) {
    Lot& lot = *lots[i];
    const auto hold = refresh(lot);
    if (!hold.ok()) return hold.error();
    if (*hold) {
      lot.hold_pending(**hold);
      continue;
    }
    if (!lot.next.empty()) lot.unmake();  // it was made for a transaction of its own
    const std::size_t sharers = lots.size() - i;
    make_batch(lot, std::max<std::size_t>(1, rows_left / sharers), bytes_left / sharers);
    rows_left -= lot.next.size();
    for (const SqlRow& row : lot.next) bytes_left -= std::min(bytes_left, row.bytes);
    if (!lot.next.empty()) parts.emplace_back(&lot, std::exchange(lot.next, {}));
  }
  if (parts.empty()) return {};
  if (interrupted()) return interrupted_error();
  std::vector<SqlBatch> batches;
  batches.reserve(parts.size());
  std::map<const Lot*, std::vector<Sequence>> stored;
  for (const auto& [lot, rows] : parts)
    batches.push_back({dialect_, &lot->table, &lot->layout, guard_, false, rows, &stored[lot],
                       &fills_.renames(lot->number), lot->refill, &failed_searches_, &options_.server});
  Round& round = lots[0]->round;
  for (const auto& part : parts) round.note_sent(part.second);
  auto carrying = start([&] { return carry_together(*connection_, batches); });
  round.tell();
  grow(round, grown(round.window));
  const Result<SqlCarried> carried = await(round, carrying);
  if (!carried.ok()) {
    connection_->abort();
    return carried.error();
  }
  const auto* outcomes = std::get_if<std::vector<Outcome>>(&*carried);
  std::size_t at = 0;
  for (const auto& [lot, rows] : parts) {
    if (outcomes != nullptr) {
      watch_sequences(*lot, rows, stored[lot]);
      fills_.note(lot->number, rows, std::span(*outcomes).subspan(at), round.window);
      for (const SqlRow& row : rows) round.known.emplace_back(row.place, (*outcomes)[at++]);
      continue;
    }
    lot->refused_alone = 0;
    lot->taken = lot->refused = false;
    HOLDFAST_TRY(carry_part(*lot, rows));
  }
  return {};
}

// Runs before each batch, because a delivery lasts as long as records keep coming. Returns why none may be sent.
Result<std::optional<Outcome>> SqlTarget::refresh(Lot& lot) {
  if (!lot.misfits.empty()) looked_.erase(lot.number);
  auto hold = check_server();
  if (hold.ok() && !*hold) hold = look_at(lot.number);
  if (!hold.ok() || *hold) return hold;
  const SqlLayout& layout = looked_.at(lot.number).layout;
  if (layout.types != lot.layout.types || layout.optional != lot.layout.optional) lot.unmake();
  if (layout.optional != lot.layout.optional) lot.table = with_optional_columns(options_.tables[lot.number], layout);
  lot.layout = layout;
  // In the order of the records, because a later row of the batch is the proof that a rejection needs (D1).
  auto& known = lot.round.known;
  for (auto& misfit : std::exchange(lot.misfits, {})) {
    const auto later = std::ranges::find_if(known, [&](const auto& one) { return one.first > misfit.first; });
    known.insert(later, std::move(misfit));
  }
  return hold;
}

// The next one, unless it is made already.
void SqlTarget::make_batch(Lot& lot, std::size_t max_rows, std::size_t max_bytes) {
  if (!lot.next.empty()) return;
  const std::size_t most_bytes = std::min(max_bytes, connection_->max_statement() / kStatementShare);
  for (std::size_t bytes = 0; lot.next.size() < max_rows;) {
    while (!lot.beyond && lot.made < lot.places.size()) lot.beyond = make_row(lot, lot.places[lot.made++]);
    if (!lot.beyond) return;
    bytes += lot.beyond->bytes;
    if (bytes > most_bytes && !lot.next.empty()) return;
    const auto is_large = [&](const SqlRow& row) { return has_large_payload(*lot.round.window[row.place].record); };
    if (lot.urgent && !lot.next.empty() && is_large(*lot.beyond) != is_large(lot.next.front())) return;
    lot.next.push_back(*std::exchange(lot.beyond, std::nullopt));
  }
}

// Returns nothing for a rejected or held record, which is reported or added to the misfits.
std::optional<SqlRow> SqlTarget::make_row(Lot& lot, std::size_t place) {
  if (const Envelope& envelope = lot.round.window[place].record->envelope;
      stores_query(options_.tables[lot.number].optional_columns) && !reading_query(envelope).empty() &&
      envelope.reading.is_marked && !stores_query(lot.table.columns)) {
    lot.misfits.emplace_back(place, hold_for_query("add its column to table " + lot.table.name +
                                                   ", as `holdfast target schema` prints it"));
    return std::nullopt;
  }
  if (lot.round.window[place].record->envelope.reading.names_file &&
      stores_file(options_.tables[lot.number].optional_columns) && !stores_file(lot.table.columns)) {
    Outcome hold = hold_lane("no_column");
    hold.detail = "table " + lot.table.name +
                  " lacks the column for a row's file; add it as `holdfast target schema` prints it, or remove it "
                  "from optional_columns if each source has one logger";
    hold.scope = FailureScope::subject;
    hold.not_stored = true;
    lot.misfits.emplace_back(place, std::move(hold));
    return std::nullopt;
  }
  auto row = sql_row(dialect_, lot.table, options_.site, lot.round.window[place], place, lot.layout.types);
  if (auto* made = std::get_if<SqlRow>(&row); made != nullptr && made->bytes > connection_->max_statement())
    omit_optional_payload(lot.table, *made);
  if (auto* refused = std::get_if<Outcome>(&row)) {
    if (std::holds_alternative<SqlRow>(sql_row(dialect_, lot.table, options_.site, lot.round.window[place], place))) {
      lot.misfits.emplace_back(place, std::move(*refused));
    } else {
      lot.round.report(place, std::move(*refused));
    }
  } else if (std::get<SqlRow>(row).bytes > connection_->max_statement()) {
    lot.round.report(place, rejected(Reason::oversize));
  } else {
    if (std::get<SqlRow>(row).is_claimable && !lot.layout.inbox_owner && claims_upserts(options_.tables[lot.number]))
      note_missing_inbox(retention(), lot.table);
    return std::get<SqlRow>(std::move(row));
  }
  return std::nullopt;
}

Result<void> SqlTarget::carry_part(Lot& lot, std::span<const SqlRow> rows) {
  if (interrupted()) return interrupted_error();
  lot.round.note_sent(rows);
  std::vector<Sequence> stored;
  const SqlBatch batch{dialect_, &lot.table, &lot.layout, guard_, lot.expected_new, rows, &stored,
                       &fills_.renames(lot.number), lot.refill, &failed_searches_, &options_.server};
  auto carrying = start([&] { return carry(*connection_, batch); });
  lot.round.tell();
  grow(lot.round, grown(lot.round.window));
  make_batch(lot, options_.batch, options_.batch_bytes);
  const Result<SqlCarried> carried = await(lot.round, carrying);
  if (!carried.ok()) {
    connection_->abort();  // with whatever it still holds
    return carried.error();
  }
  if (const auto* outcomes = std::get_if<std::vector<Outcome>>(&*carried)) {
    lot.taken = true;
    watch_sequences(lot, rows, stored);
    fills_.note(lot.number, rows, *outcomes, lot.round.window);
    for (std::size_t i = 0; i < rows.size(); ++i) {
      all_new_ = all_new_ && (*outcomes)[i].kind == OutcomeKind::delivered;
      lot.round.known.emplace_back(rows[i].place, (*outcomes)[i]);
    }
    return {};
  }
  const auto& meaning = std::get<SqlMeaning>(*carried);
  all_new_ = lot.expected_new = false;
  if (meaning.blame == SqlBlame::all) looked_.erase(lot.number);
  if (std::string_view(meaning.outcome.state) == "column_mismatch") {
    const auto hold = look_at(lot.number);
    if (!hold.ok()) return hold.error();
    // The rows were made for other types, so they are made again.
    if (!*hold && looked_.at(lot.number).layout.types != lot.layout.types) {
      lot.next.insert(lot.next.end(), rows.begin(), rows.end());
      lot.unmake();
      return {};
    }
    looked_.erase(lot.number);
  }
  if (std::string_view(meaning.outcome.state) == "read_only") refused_as_read_only_ = true;
  const bool hardly_theirs = !lot.taken && lot.refused_alone >= kRefusedAlone;
  const bool verdict = meaning.outcome.kind == OutcomeKind::rejected;
  // The statement may have been prepared for a column type that has changed since. The refusal has discarded it.
  if (!std::exchange(lot.refused, true) && rows.size() == 1 && meaning.outcome.reason == Reason::rejected)
    return carry_part(lot, rows);
  // A constraint or an older server may refuse an Infinity that the column's type seems to allow.
  if (SqlRow row = rows.size() == 1 && verdict ? rows[0] : SqlRow(); drop_infinity(lot.table, row))
    return carry_part(lot, {&row, 1});
  if (rows.size() == 1 || meaning.blame == SqlBlame::all || (hardly_theirs && !verdict)) {
    ++lot.refused_alone;
    lot.settle(rows, meaning.outcome);
    return {};
  }
  HOLDFAST_TRY(carry_part(lot, rows.first(rows.size() / 2)));
  return carry_part(lot, rows.subspan(rows.size() / 2));
}

// The finding stays until the target is recreated, because the ignored records do not come again.
void SqlTarget::watch_sequences(const Lot& lot, std::span<const SqlRow> rows, std::span<const Sequence> stored) {
  if (!is_versioned_by_sequence(lot.table)) return;
  const Nanoseconds now = system_clock().wall().since_1970;
  std::size_t at = 0;
  for (const SqlRow& record : rows) {
    const Delivery& delivery = lot.round.window[record.place];
    bool went_back = false;
    for (const SqlRow& row : record.table_rows())
      went_back |= sequences_.went_back(lot.table.name, row.effect, delivery, stored.empty() ? 0 : stored[at++], now);
    if (!went_back) continue;
    const std::string& site = delivery.record->site(options_.site);
    (void)retention().verify("sequence " + lot.table.name + ' ' + site, system_clock(),
                             [&] { return std::vector{sequence_went_back(lot.table, site)}; });
  }
}

Result<std::optional<Outcome>> SqlTarget::check_server() {
  // Not left to the server: MySQL lets an administrator write to a replica, from where no row reaches the primary.
  if (must_reconnect()) return std::optional(hold_target("read_only"));
  return retention().verify("server", system_clock(), [&]() -> Result<std::vector<RetentionFinding>> {
    auto durability = read_durability(dialect_, *connection_);
    if (!durability.ok()) return durability.error();
    guard_ = durability->guard;
    return std::move(durability->findings);
  });
}

// Nothing: the table is as it must be.
Result<std::optional<Outcome>> SqlTarget::look_at(std::size_t number) {
  const auto known = looked_.find(number);
  const Moment now = steady_clock::now();
  if (known != looked_.end() && now - known->second.when < retention().interval()) return std::optional<Outcome>();
  looked_.erase(number);
  const SqlTable& table = options_.tables[number];
  auto inspection = inspect_table(dialect_, *connection_, table, retention().allows_discard());
  if (!inspection.ok()) return inspection.error();
  const std::string destination = "table " + std::to_string(number);
  retention().forget(destination);
  if (inspection->layout.inbox_owner) retention().forget(inbox_destination(table));
  if (inspection->hold) return inspection->hold;
  const auto& types = inspection->layout.types;
  const auto before = std::exchange(last_types_[number], types);
  if (!before.empty() && before != types) connection_->forget_prepared();
  looked_[number] = {steady_clock::now(), std::move(inspection->layout)};
  return retention().verify(destination, system_clock(), [&] { return inspection->findings; });
}

Result<void> SqlTarget::probe() {
  HOLDFAST_TRY(begin());
  return end([this]() -> Result<void> {
    HOLDFAST_TRY(connect());
    HOLDFAST_TRY(run_or_fail(dialect_, *connection_, dialect_.traits().probe_query));
    HOLDFAST_TRY(check_server());
    return {};
  }());
}

// Later, records show which table fails. A contact that kept failing for one table would hide that the others work.
Result<void> SqlTarget::contact() {
  if (delivery_answered_) return probe();
  HOLDFAST_TRY(begin());
  return end([this]() -> Result<void> {
    HOLDFAST_TRY(connect());
    auto checked = check_server();
    if (checked.ok() && !*checked) checked = check_tables();
    if (!checked.ok()) return checked.error();
    const std::optional<Outcome>& hold = *checked;
    if (!hold) return {};
    return coded_error(ErrorKind::unavailable, hold->state, explanation(*hold));
  }());
}

// Remembers only what is not verified, so that the first delivery sees the tables as they are then.
Result<std::optional<Outcome>> SqlTarget::check_tables() {
  for (const SqlTable& table : options_.tables) {
    const auto inspection = inspect_table(dialect_, *connection_, table, retention().allows_discard());
    if (!inspection.ok()) return inspection.error();
    if (const std::optional<Outcome>& hold = inspection->hold) {
      if (hold->kind == OutcomeKind::hold_target || code_named(hold->state).scope == FailureScope::subject) return hold;
      continue;  // a lock timeout, for example, which must not count as a failure of the whole target
    }
    std::vector<RetentionFinding> notes = inspection->findings;
    std::erase_if(notes, [](const RetentionFinding& one) { return one.risk != Risk::unverified; });
    const std::string destination = "table " + std::to_string(&table - options_.tables.data());
    (void)retention().verify(destination, system_clock(), [&] { return notes; });
    const auto missing = missing_privilege(dialect_, *connection_, delivery_needs(table));
    if (!missing.ok()) return missing.error();
    if (!missing->empty()) return std::optional(explained(hold_lane("no_privilege"), "the user lacks " + *missing));
  }
  return std::optional<Outcome>();
}

void SqlTarget::disconnect() {
  std::shared_ptr<SqlConnection> closed;  // destroyed after the lock is released
  const std::lock_guard lock(mutex_);
  closed = std::move(connection_);
}

void SqlTarget::interrupt() {
  const std::lock_guard lock(mutex_);
  interrupted_ = true;
  stop_.request_stop();
  if (calling_ && connection_) connection_->abort();
}

}  // namespace holdfast
