#include "forwarder/targets/sql/sql_batch.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string_view>

#include "crypto/plain_digest.h"
#include "crypto/text.h"
#include "forwarder/refill_claims.h"
#include "forwarder/targets/sql/checks/sql_rename_watch.h"
#include "forwarder/targets/sql/checks/sql_sequence_watch.h"
#include "forwarder/targets/sql/checks/sql_type_guard.h"
#include "forwarder/targets/sql/checks/sql_unmapped.h"
#include "forwarder/targets/sql/model/sql_copies.h"
#include "forwarder/targets/sql/model/sql_json.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_repeat.h"
#include "forwarder/targets/sql/model/sql_schema.h"
#include "forwarder/targets/sql/model/sql_statement.h"
#include "forwarder/targets/sql/model/sql_version.h"

namespace holdfast {
namespace {

using Places = std::vector<std::size_t>;  // of rows in the batch: its records, and after them their items
using KeyOf = std::function<const std::string&(const SqlRow&)>;

constexpr const char* kUnreadableColumn =
    "the user may not read it in the row with this effect key; grant SELECT, or list it in may_differ";
constexpr const char* kMissingInBoth =
    "its field is missing and may have been renamed, so the row with this effect key proves no repeat; correct "
    "columns, or list the column in rarely_filled if it is optional";

constexpr std::size_t kMostFailedSearches = 4096;  // a hub has a refill for each site; forgetting costs one more search

constexpr RefillId kEveryRefill = 0;

bool has_failed_search(const SqlBatch& batch, RefillId refill) {
  return batch.refill != 0 && batch.failed_searches != nullptr &&
         batch.failed_searches->contains({batch.table->name, refill});
}
bool has_failed_search(const SqlBatch& batch) {
  return has_failed_search(batch, batch.refill) || has_failed_search(batch, kEveryRefill);
}

// Lets other refills search the table again, unless the catalog shows that it still lacks the index.
Result<void> check_for_index(SqlConnection& connection, const SqlBatch& batch) {
  if (!has_failed_search(batch, kEveryRefill)) return {};
  const std::string column = lookup_column(*batch.table);
  if (const auto question = column.empty() ? std::nullopt : batch.dialect.index_question(batch.table->name, column)) {
    const auto answer = connection.run(question->statement, question->values);
    if (!answer.ok()) return answer.error();
    if (const auto* found = std::get_if<SqlRows>(&*answer); found != nullptr && found->rows.empty()) return {};
  }
  batch.failed_searches->erase({batch.table->name, kEveryRefill});
  return {};
}

const std::string& delivery_key(const SqlRow& row) {
  return row.key;
}
const std::string& effect_key(const SqlRow& row) {
  return row.effect;
}

// What a key holds after an INSERT of new rows.
struct Holding {
  std::optional<std::size_t> claimed_by;  // a row of this batch
  bool known = true;                      // it was found
  std::string digest;                     // of another than this batch's, in hexadecimal; empty: none to compare
  SqlCell version = std::nullopt;         // of a locked row, with SqlLayout::text_version
  bool is_of_other_table = false;         // a claim
};
using Holdings = std::map<std::string_view, Holding>;

class Transaction {
 public:
  Transaction(SqlConnection& connection, const SqlBatch& batch)
      : connection_(connection),
        dialect_(batch.dialect),
        batch_(batch),
        table_(*batch.table),
        layout_(*batch.layout),
        inbox_(into_inbox(table_, layout_.inbox_digest, layout_.inbox_owner)),
        owner_(layout_.inbox_owner ? claim_owner(dialect_, *batch.server, table_) : ""),
        into_(into_table(table_, layout_)),
        order_(column_order(table_, layout_)),
        compared_(compared_columns(table_)),
        key_(key_column(table_.columns)),
        rows_(batch.rows) {
    for (const SqlRow& row : rows_) {
      first_item_.push_back(rows_.size() + items_.size());
      for (const SqlRow& item : row.items) items_.push_back(&item);
    }
  }

  Result<SqlCarried> run() {
    outcomes_.assign(rows_.size(), accepted());
    if (is_one_with_its_claims()) {
      const Result<void> done = claim_and_write();
      if (done.ok()) return committed(true);
      if (!refusal_) return done.error();
      HOLDFAST_TRY(roll_back());
      refusal_.reset();  // no verdict: behind a claim that was there no row would have been tried
    }
    const Result<void> done = is_one_statement() ? write() : carry();
    return done.ok() ? committed(affected_ > 0) : failed(done.error());
  }

  // The first part begins and ends the transaction of all.
  static Result<SqlCarried> run_together(std::deque<Transaction>& parts) {
    Transaction& first = parts.front();
    for (const Transaction& part : parts) first.other_bytes_ += &part == &first ? 0 : part.own_bytes();
    if (const auto begun = first.begin(); !begun.ok()) return first.failed(begun.error());
    bool wrote = false;
    for (Transaction& part : parts) {
      part.outcomes_.assign(part.rows_.size(), accepted());
      part.open_ = true;
      if (const auto written = part.write(); !written.ok()) return part.failed(written.error());
      wrote = wrote || part.affected_ > 0;
    }
    if (const auto ended = first.ask("COMMIT", {}); !ended.ok()) return first.failed(ended.error());
    for (const Transaction& part : parts) {
      if (&part != &first) first.outcomes_.insert(first.outcomes_.end(), part.outcomes_.begin(), part.outcomes_.end());
    }
    return first.committed(wrote);
  }

 private:
  Result<SqlCarried> failed(const Error& error) {
    if (discarded_) {
      HOLDFAST_TRY(roll_back());
      return SqlCarried(SqlMeaning{SqlBlame::one, explained(hold_lane("row_discarded"), "table " + table_.name)});
    }
    if (copies_held_) {
      HOLDFAST_TRY(roll_back());
      copies_held_->not_stored = true;
      return SqlCarried(SqlMeaning{SqlBlame::all, *copies_held_});
    }
    if (partly_rejected_) {
      HOLDFAST_TRY(roll_back());
      return SqlCarried(SqlMeaning{SqlBlame::one, *partly_rejected_});
    }
    if (!refusal_) return error;
    SqlMeaning meaning = meaning_of(dialect_, *refusal_, into_.columns, layout_.last_serial);
    if (meaning.blame == SqlBlame::session) return session_error(dialect_, *refusal_);
    HOLDFAST_TRY(roll_back());
    // After other errors, a statement that commits may still have taken effect.
    const std::string_view code = meaning.outcome.state;
    meaning.outcome.not_stored = before_commit_ || code == "no_privilege" || code == "read_only";
    return SqlCarried(std::move(meaning));
  }

  Result<SqlCarried> committed(bool wrote) {
    if (connection_.in_transaction()) return not_known();
    if (!wrote && batch_.guard) {
      const auto acknowledged = dialect_.replicas_acknowledge(connection_);
      if (!acknowledged.ok()) return acknowledged.error();
      if (!*acknowledged) outcomes_.assign(outcomes_.size(), retry("replica_behind"));
    }
    return SqlCarried(std::move(outcomes_));
  }

  std::size_t own_bytes() const {
    std::size_t bytes = 0;
    for (const SqlRow& row : rows_) bytes += row.bytes;
    return bytes;
  }

  // BEGIN goes with the next statement, unless that may be an array or another table's.
  Result<void> begin() {
    begin_ = dialect_.begin_statement(own_bytes() + other_bytes_);
    if (connection_.always_begins() || connection_.binds_arrays()) HOLDFAST_TRY(ask_all({}));
    untouched_ = true;
    before_commit_ = true;
    return {};
  }

  Result<void> carry() {
    HOLDFAST_TRY(begin());
    HOLDFAST_TRY(write());
    return ask("COMMIT", {});
  }

  // What stayed open would be committed by the next one that begins: then the session has to end.
  Result<void> roll_back() {
    if (std::exchange(open_, false)) HOLDFAST_TRY(run_or_fail(dialect_, connection_, "ROLLBACK"));
    return {};
  }

  static Error not_known() {
    return {ErrorKind::unavailable, "the server did not confirm the commit, so its outcome is unknown"};
  }

  bool is_one_with_its_claims() const {
    if (layout_.count_rows || table_.rows || looks_for_copies() || replaces()) return false;
    if (!batch_.all_new || table_.mode != SqlMode::inbox || !connection_.combines()) return false;
    return fits_a_statement(inbox_.columns.size() + into_.columns.size());
  }
  bool is_one_statement() const {
    if (layout_.count_rows || connection_.always_begins() || looks_for_copies() || replaces()) return false;
    // judge_records() may have to roll back.
    if (table_.rows && (digest_in_table() || !compared_.empty())) return false;
    if (table_.mode == SqlMode::inbox || !fits_a_statement(into_.columns.size())) return false;
    return table_.mode != SqlMode::upsert || (turns().size() == 1 && claimed_upserts().empty());
  }
  bool fits_a_statement(std::size_t columns) const {
    return (table_.rows ? items_.size() : rows_.size()) * columns <= connection_.max_values();
  }
  // Not for an upsert in one statement: its row count would not tell whether every row was applied.
  bool uses_arrays() const { return connection_.binds_arrays() && (table_.mode != SqlMode::upsert || locks_rows()); }
  // How many rows the text of a statement has.
  std::size_t in_text(const Places& part) const { return uses_arrays() ? 1 : part.size(); }
  bool locks_rows() const { return table_.mode == SqlMode::upsert && dialect_.traits().upsert_only_updates; }

  Result<void> claim_and_write() {
    const Places all = every_place();
    std::vector<SqlValue> values;
    SqlInto inbox = bind(inbox_, all, values), table = bind(into_, all, values);
    if (!inbox.packed.empty() && table.packed.empty()) {  // the places of VALUES are numbered for both tables
      values = values_for_inbox(all);
      std::ranges::move(values_for_table(all), std::back_inserter(values));
      inbox = inbox_;
    }
    open_ = dialect_.traits().combined_needs_rollback;
    if (connection_.always_begins()) HOLDFAST_TRY(begin());
    HOLDFAST_TRY(ask(guarded(dialect_.claim_and_write_statement(inbox, table, rows_.size())), std::move(values)));
    return connection_.always_begins() ? ask("COMMIT", {}) : Result<void>();
  }

  Result<void> write() {
    HOLDFAST_TRY(replaces() ? write_replacing() : write_new());
    // The owner has declared that a claim counts for its row, which an application may have consumed.
    for (Outcome& outcome : outcomes_) outcome.is_unchecked &= table_.refill_restores.value_or(true) || replaces();
    return {};
  }

  Result<void> write_replacing() {
    if (const std::string why = why_not_replaceable(table_, layout_); !why.empty()) {
      const char* code = layout_.has_exact_key_column ? "statement_refused" : "key_not_exact";
      return hold_copies(key_ ? code : "no_column", why + ", or cancel the refill");
    }
    if (finds_by_key() && has_failed_search(batch_, kEveryRefill)) return hold_for_index();
    HOLDFAST_TRY(write_new());
    return replace_rows();
  }

  Result<void> write_new() {
    const Places all = in_table(every_place());
    switch (table_.mode) {
      case SqlMode::inbox:
        return claim_in_inbox(every_place());
      case SqlMode::upsert:
        HOLDFAST_TRY(claim_upserts());
        return upsert();
      case SqlMode::insert_ignore:
      case SqlMode::insert: {
        const auto holdings = insert_new(into_, table_.effect_column, effect_key, all, digest_in_table());
        if (!holdings.ok()) return holdings.error();
        outcomes_.resize(rows_.size() + items_.size(), accepted());
        judge(*holdings, effect_key, all, digest_in_table());
        HOLDFAST_TRY(compare_duplicates(all, Known::effect));
        return table_.rows ? judge_records() : Result<void>();
      }
      case SqlMode::append:
        return looks_for_copies() ? write_copies() : insert(all);
    }
    return {};
  }

  bool digest_in_table() const { return table_.mode == SqlMode::insert; }

  Places every_place() const {
    Places all(rows_.size());
    for (std::size_t i = 0; i < all.size(); ++i) all[i] = i;
    return all;
  }

  const SqlRow& row_at(std::size_t place) const {
    return place < rows_.size() ? rows_[place] : *items_[place - rows_.size()];
  }

  // The rows that these records write to the table.
  Places in_table(Places records) const {
    if (!table_.rows) return records;
    Places places;
    for (const std::size_t record : records) {
      for (std::size_t i = 0; i < rows_[record].items.size(); ++i) places.push_back(first_item_[record] + i);
    }
    return places;
  }

  // Replaces the outcomes of the items by those of their records. A record is a duplicate only if all its items are.
  Result<void> judge_records() {
    for (const std::size_t record : every_place()) {
      const auto items = std::span(outcomes_).subspan(first_item_[record], rows_[record].items.size());
      const bool wrote = std::ranges::count(items, OutcomeKind::delivered, &Outcome::kind) > 0;
      const auto refusal = std::ranges::find_if(items, [](const Outcome& one) { return !is_accepted(one); });
      if (refusal != items.end()) {
        outcomes_[record] = *refusal;
      } else if (!wrote && !items.empty()) {
        outcomes_[record] = items.front();
      }
      const auto rejection = std::ranges::find(items, OutcomeKind::rejected, &Outcome::kind);
      if (wrote && rejection != items.end()) return undo_for(*rejection);
    }
    outcomes_.resize(rows_.size());
    return {};
  }

  Result<void> undo_for(const Outcome& rejection) {
    partly_rejected_ = rejection;
    return Error{ErrorKind::unavailable, "a rejected record has written rows"};
  }

  // Only what was claimed now goes on to the effect. Another message may have had the effect already. If that said
  // something else, the claim must not stay, or the record would count as a repeat when it is requeued.
  Result<void> claim_in_inbox(const Places& all) {
    const Result<Places> shared = claim(all);
    if (!shared.ok()) return shared.error();
    for (const std::size_t place : *shared) {
      outcomes_[place] = accepted();
      second_claims_.try_emplace(rows_[place].key, second_claim_key(owner_, rows_[place].key));
    }
    HOLDFAST_TRY(claim(*shared));
    for (Outcome& outcome : outcomes_) outcome.is_unchecked = outcome.kind == OutcomeKind::duplicate;
    return looks_for_copies() ? write_copies() : write_claimed(all);
  }

  // Returns the places whose key another table has claimed.
  Result<Places> claim(Places places) {
    const auto holdings = insert_new(inbox_, kInboxKey, claim_key_, places, layout_.inbox_digest);
    if (!holdings.ok()) return holdings.error();
    judge(*holdings, claim_key_, places, layout_.inbox_digest);
    std::erase_if(places, [&](std::size_t place) { return !holdings->at(claim_key_(rows_[place])).is_of_other_table; });
    return places;
  }

  Result<void> write_claimed(const Places& all) {
    // Without a digest, the claim of a repeat does not show that it is the same message.
    const bool compares_repeats = !layout_.inbox_digest && !table_.rows;
    Places fresh, repeats;
    for (const std::size_t place : all) {
      if (outcomes_[place].kind == OutcomeKind::delivered) fresh.push_back(place);
      if (outcomes_[place].kind == OutcomeKind::duplicate && compares_repeats) repeats.push_back(place);
    }
    const Places written = in_table(fresh);
    if (!table_.effect_key) return insert(written);
    const auto effects = insert_new(into_, table_.effect_column, effect_key, written, false);
    if (!effects.ok()) return effects.error();
    if (compared_.empty()) return {};
    outcomes_.resize(rows_.size() + items_.size(), accepted());
    for (const std::size_t place : written) {
      if (effects->at(row_at(place).effect).claimed_by != place && !routed_.contains(place))
        outcomes_[place] = harmless_duplicate();
    }
    HOLDFAST_TRY(compare_duplicates(repeats, Known::claim));
    HOLDFAST_TRY(compare_duplicates(written, Known::effect));
    for (const std::size_t place : written) {
      if (outcomes_[place].kind == OutcomeKind::rejected) return undo_for(outcomes_[place]);
    }
    const auto is_duplicate = [&](std::size_t place) { return outcomes_[place].kind == OutcomeKind::duplicate; };
    for (const std::size_t record : fresh) {
      const Places own = in_table({record});
      if (!own.empty() && std::ranges::all_of(own, is_duplicate)) outcomes_[record] = outcomes_[own.front()];
    }
    outcomes_.resize(rows_.size());
    return {};
  }

  bool looks_for_copies() const {
    if (batch_.refill == 0 || (table_.mode != SqlMode::inbox && table_.mode != SqlMode::append)) return false;
    if (!replaces() && has_failed_search(batch_)) return false;
    return finds_by_key() || table_.effect_key;
  }
  bool finds_by_key() const {
    return key_ && (layout_.has_exact_key_column || layout_.types.at(*key_).kind == SqlType::Kind::text);
  }
  const std::string& key_name() const { return table_.columns.at(key_.value_or(SIZE_MAX)).name; }
  bool replaces() const { return is_replacing(batch_.refill) && table_.mode != SqlMode::upsert; }

  Places with_outcome(OutcomeKind kind, Places records) const {
    std::erase_if(records, [&](std::size_t record) { return outcomes_[record].kind != kind; });
    return records;
  }

  bool is_refused_as(std::string_view code) const {
    return refusal_ && meaning_of(dialect_, *refusal_, {}).outcome.state == code;
  }

  Result<void> hold_copies(const char* code, std::string detail) {
    copies_held_ = with_detail(hold_lane(code), std::move(detail));
    return Error{ErrorKind::unavailable, "the copies are held"};
  }

  Result<void> hold_for_privilege(const std::string& privilege) {
    return hold_copies("no_privilege", "the user lacks " + privilege + " on table " + table_.name +
                                           ", which --replace needs; grant it, or cancel the refill");
  }

  Result<void> hold_for_index() {
    return hold_copies("contended", "the search for a refill's rows took too long; if this persists, run " +
                                        lookup_index_statement(dialect_, table_));
  }

  // K13. If the table cannot show its rows, the claims decide after all.
  Result<void> write_copies() {
    const std::vector<Outcome> by_claims = outcomes_;
    HOLDFAST_TRY(ask("SAVEPOINT holdfast_copies", {}));
    const Result<Places> lost = find_lost_rows();
    if (!lost.ok() && is_refused_as("contended") && replaces() && finds_by_key()) return hold_for_index();
    if (!lost.ok() && !is_refused_as("no_privilege")) return lost.error();
    if (lost.ok()) {
      for (const std::size_t record : *lost) outcomes_[record] = accepted();
      HOLDFAST_TRY(write_claimed(every_place()));
      // A policy or a trigger that hides these rows would have hidden the first ones too.
      const Result<Places> hidden = without_rows(with_outcome(OutcomeKind::delivered, *lost));
      if (!hidden.ok()) return hidden.error();
      if (hidden->empty()) return {};
    }
    if (!lost.ok() && replaces()) return hold_for_privilege("SELECT");
    refusal_.reset();
    HOLDFAST_TRY(ask("ROLLBACK TO SAVEPOINT holdfast_copies", {}));
    outcomes_ = by_claims;
    routed_.clear();
    return write_claimed(every_place());
  }

  // Makes duplicates of the copies whose rows are there. Returns those that have only their claim.
  Result<Places> find_lost_rows() {
    const Places fresh = with_outcome(OutcomeKind::delivered, every_place());
    const bool restores = table_.restores_rows() && !keeps_claims(batch_.refill);
    const Places claimed = with_outcome(OutcomeKind::duplicate, every_place());
    if (!claimed.empty() && (restores || replaces())) HOLDFAST_TRY(lock_claims(claimed));
    const Result<Places> absent = finds_by_key() ? without_key(key_name(), delivery_key, fresh) : fresh;
    if (!absent.ok()) return absent.error();
    std::set<std::string_view> written;
    for (const std::size_t record : fresh) {
      const bool is_new = std::ranges::binary_search(*absent, record) && written.insert(rows_[record].key).second;
      if (!is_new) outcomes_[record] = harmless_duplicate();
    }
    Result<Places> lost = without_rows(claimed);
    if (!lost.ok()) return lost;
    std::erase_if(*lost, [&](std::size_t record) { return !written.insert(rows_[record].key).second; });
    for (const std::size_t record : claimed) outcomes_[record].is_unchecked = std::ranges::binary_search(*lost, record);
    if (!restores) return Places();
    if (lost->empty() || !finds_by_key()) return lost;
    HOLDFAST_TRY(search(keyless_row_statement(dialect_, table_.name, key_name()), {}));
    return rows_back_.rows.empty() ? *std::move(lost) : Places();
  }

  // No constraint keeps two sessions from restoring the same row.
  Result<void> lock_claims(const Places& claimed) {
    if (const char* query = dialect_.traits().lock_query) return ask(query, {sql_text(split_table(table_.name).table)});
    return in_parts(claimed, inbox_, [&](const Places& part) {
      return ask(existing_statement(dialect_, table_.inbox, kInboxKey, false, part.size()) + " FOR UPDATE",
                 keys_of(part, claim_key_));
    });
  }

  // Like ask(). Without an index it may never succeed, so the claims decide for the rest of the refill. After
  // a timeout, they do so for other refills too, because a hub has one for each site.
  Result<void> search(const std::string& statement, std::vector<SqlValue> keys) {
    Result<void> done = ask(statement, std::move(keys));
    if (done.ok() || !refusal_ || !is_refused_as("contended") || batch_.failed_searches == nullptr) return done;
    if (batch_.failed_searches->size() >= kMostFailedSearches) batch_.failed_searches->clear();
    if (!replaces()) batch_.failed_searches->emplace(table_.name, batch_.refill);
    const bool is_timeout = meaning_of(dialect_, *refusal_, {}).blame == SqlBlame::one;  // a lock conflict blames all
    if (is_timeout) batch_.failed_searches->emplace(table_.name, kEveryRefill);
    return done;
  }

  // The places whose key is not in that column of the table.
  Result<Places> without_key(const std::string& column, const KeyOf& key_of, Places places) {
    std::set<std::string, std::less<>> found;
    const auto read_part = [&](const Places& part) -> Result<void> {
      HOLDFAST_TRY(
          search(existing_statement(dialect_, table_.name, column, false, part.size()), keys_of(part, key_of)));
      for (const auto& row : rows_back_.rows) found.insert(row.at(0).value_or(""));
      return {};
    };
    HOLDFAST_TRY(in_parts(places, inbox_, read_part));
    std::erase_if(places, [&](std::size_t place) { return found.contains(key_of(row_at(place))); });
    return places;
  }

  // The records that should have rows, but have none with their key, and lack an effect.
  Result<Places> without_rows(const Places& records) {
    Result<Places> lacking = finds_by_key() ? without_key(key_name(), delivery_key, records) : records;
    if (!lacking.ok()) return lacking;
    const Places rows = in_table(*lacking);
    const Result<Places> absent = table_.effect_key ? without_key(table_.effect_column, effect_key, rows) : rows;
    if (!absent.ok()) return absent.error();
    std::erase_if(*lacking, [&](std::size_t record) {
      return std::ranges::none_of(in_table({record}),
                                  [&](std::size_t place) { return std::ranges::binary_search(*absent, place); });
    });
    return lacking;
  }

  // K12. It follows the ordinary write, which has shown which rows are these records'.
  Result<void> replace_rows() {
    Places records = every_place();
    std::set<std::string_view> seen;
    std::erase_if(records, [&](std::size_t record) {
      const Outcome& outcome = outcomes_[record];
      const bool may_have_old_rows = outcome.kind == OutcomeKind::duplicate || (table_.rows && table_.effect_key);
      return !is_accepted(outcome) || outcome.is_unchecked || !may_have_old_rows ||
             !seen.insert(rows_[record].key).second;
    });
    const bool deletes = replaces_by_deletion(table_);
    const Result<void> done = deletes ? delete_rows(records) : update_rows(records);
    if (!done.ok() && is_refused_as("no_privilege")) return hold_for_privilege(deletes ? "DELETE" : "UPDATE or SELECT");
    if (!done.ok() || !deletes) return done;
    for (const std::size_t record : records) outcomes_[record] = accepted();
    // A policy can make a DELETE skip rows without an error.
    const Result<Places> gone = without_key(key_name(), delivery_key, records);
    if (!gone.ok()) return gone.error();
    return *gone == records ? insert(in_table(records)) : hold_for_privilege("DELETE");
  }

  Result<void> delete_rows(const Places& records) {
    return in_parts(records, inbox_, [&](const Places& part) {
      return ask(delete_statement(dialect_, table_.name, key_name(), part.size()), keys_of(part, delivery_key));
    });
  }

  // Another message about the same effect has not made its row.
  Result<Places> own_rows(const Places& records) {
    if (!table_.effect_key || effect_names_record(table_)) return in_table(records);
    std::map<std::string, SqlCell> makers;
    const auto read_part = [&](const Places& part) -> Result<void> {
      HOLDFAST_TRY(ask(makers_statement(dialect_, table_, key_name(), part.size()), keys_of(part, effect_key)));
      for (const auto& row : rows_back_.rows) makers[row.at(0).value_or("")] = row.at(1);
      return {};
    };
    HOLDFAST_TRY(in_parts(in_table(records), inbox_, read_part));
    Places own;
    for (const std::size_t record : records) {
      for (const std::size_t place : in_table({record})) {
        const auto maker = makers.find(row_at(place).effect);
        // A row under another effect key, or without its record's key, stays as it is.
        if (maker == makers.end() || !maker->second) outcomes_[record].is_unchecked = true;
        if (maker != makers.end() && maker->second == rows_[record].key) own.push_back(place);
      }
    }
    return own;
  }

  Result<void> update_rows(const Places& records) {
    const Result<Places> own = own_rows(records);
    if (!own.ok()) return own.error();
    std::vector<std::size_t> columns = order_;
    if (key_) std::erase(columns, *key_);
    if (columns.empty()) return {};
    const std::string& by = table_.effect_key ? table_.effect_column : key_name();
    const KeyOf key_of = table_.effect_key ? effect_key : delivery_key;
    const SqlInto values_of_a_row{"", std::vector<std::string>(2 * columns.size() + 1)};
    const std::size_t affected_before = affected_;
    HOLDFAST_TRY(in_parts(*own, values_of_a_row, [&](const Places& part) {
      const bool is_array = replaces_by_array();
      return ask(replace_statement(dialect_, table_, layout_, columns, by, is_array ? 1 : part.size()),
                 values_to_replace(part, columns, key_of), is_array ? part.size() : 1);
    }));
    // PostgreSQL counts unchanged rows too, and its policies skip a row without an error.
    if (dialect_.traits().written_rows_query != nullptr && affected_ - affected_before < own->size())
      return hold_copies("no_privilege", "a policy or a trigger of table " + table_.name +
                                             " keeps --replace from updating rows; allow it, or cancel the refill");
    for (const std::size_t record : records) {
      const auto is_own = [&](std::size_t place) { return std::ranges::binary_search(*own, place); };
      if (std::ranges::any_of(in_table({record}), is_own)) outcomes_[record] = accepted();
    }
    return {};
  }

  // Only where upserts do: MariaDB's ODBC driver fails some arrays for an UPDATE.
  bool replaces_by_array() const { return uses_arrays() && dialect_.traits().upsert_only_updates; }

  // In the order of replace_statement().
  std::vector<SqlValue> values_to_replace(const Places& part, const std::vector<std::size_t>& columns,
                                          const KeyOf& key_of) const {
    std::vector<SqlValue> values;
    if (replaces_by_array() || part.size() == 1) {
      for (const std::size_t place : part) {
        for (const std::size_t i : columns) values.push_back(sql_lent(row_at(place).values[i]));
        values.push_back(lent_text(key_of(row_at(place))));
      }
      return values;
    }
    for (const std::size_t i : columns) {
      for (const std::size_t place : part) {
        values.push_back(lent_text(key_of(row_at(place))));
        values.push_back(sql_lent(row_at(place).values[i]));
      }
    }
    std::ranges::move(keys_of(part, key_of), std::back_inserter(values));
    return values;
  }

  enum class Known : std::uint8_t { claim, effect };  // which key of a duplicate the database had

  // Rejects the duplicates that their stored rows do not prove.
  Result<void> compare_duplicates(Places places, Known known) {
    if (compared_.empty()) return {};
    const bool knows_record_key = known == Known::claim || is_keyed_by_record(table_);
    std::erase_if(places, [&](std::size_t place) {
      return outcomes_[place].kind != OutcomeKind::duplicate || (knows_record_key && row_at(place).key_is_exclusive);
    });
    return in_parts(places, into_, [&](const Places& part) -> Result<void> {
      const auto stored = fetch_rows(part);
      if (!stored.ok()) return stored.error();
      std::vector<Difference> differences;
      std::vector<std::pair<std::size_t, const SqlStoredRow*>> found;
      for (const std::size_t place : part) {
        const auto row = stored->find(row_at(place).effect);
        if (row == stored->end()) {
          if (known == Known::effect) judge_invisible(place);
          continue;
        }
        found.emplace_back(place, &row->second);
        for (const std::size_t column : unproven_columns(dialect_, table_, layout_, row_at(place), row->second)) {
          const auto cell = row->second.find(column);
          differences.push_back({place, column, cell == row->second.end() ? nullptr : &cell->second});
        }
      }
      HOLDFAST_TRY(reject_different(differences));
      for (const auto& [place, row] : found) judge_missing_fields(place, *row);
      return {};
    });
  }

  void judge_missing_fields(std::size_t place, const SqlStoredRow& stored) {
    const SqlRow& row = row_at(place);
    if (!is_accepted(outcomes_[place]) || proves_payload(dialect_, table_, layout_, row, stored)) return;
    const auto may_be_renamed = [&](std::size_t column) {
      const auto next = static_cast<std::size_t>(std::ranges::upper_bound(first_item_, place) - first_item_.begin());
      const std::size_t record = place < rows_.size() ? place : next - 1;
      return batch_.renames != nullptr &&
             batch_.renames->may_be_renamed(column, rows_[record].other_site, rows_.first(record));
    };
    if (const auto i = doubtful_column(table_, layout_, row, stored, may_be_renamed)) {
      outcomes_[place] =
          rejected(Reason::exists_otherwise, "column " + table_.columns[*i].name + ": " + kMissingInBoth);
    } else if (!waived_columns(table_, layout_).empty()) {
      outcomes_[place] = accepted(OutcomeKind::duplicate);  // not harmless, so a first delivery raises an alert
    }
  }

  // By their effect keys.
  Result<std::map<std::string, SqlStoredRow>> fetch_rows(const Places& part) {
    HOLDFAST_TRY(ask(contents_statement(dialect_, table_, layout_, part.size()), keys_of(part, effect_key)));
    const std::vector<std::size_t> columns = fetched_columns(table_, layout_);
    std::map<std::string, SqlStoredRow> stored;
    for (auto& cells : rows_back_.rows) {
      SqlStoredRow& row = stored[cells.at(0).value_or("")];
      for (std::size_t n = 0; n < columns.size(); ++n) row[columns[n]] = std::move(cells.at(n + 1));
    }
    return stored;
  }

  // The INSERT skipped the row, but a SELECT finds none with its key.
  void judge_invisible(std::size_t place) {
    if (routed_.contains(place)) return;
    outcomes_[place] = layout_.may_discard
                           ? accepted(OutcomeKind::duplicate)
                           : rejected(Reason::exists_otherwise,
                                      "the row with this effect key is not visible, so it cannot be compared; if a "
                                      "policy hides it, add \"site\" to effect_key; if a trigger moves it, let the "
                                      "user read pg_trigger");
  }

  struct Difference {
    std::size_t place = 0, column = 0;
    const SqlCell* stored = nullptr;  // null: the user may not read it
  };

  // Where the server can say how it would spell a value, it has the last word.
  Result<void> reject_different(std::vector<Difference> differences) {
    constexpr std::ptrdiff_t kMostCasts = 1000;  // PostgreSQL returns at most 1,664 columns
    const auto reject = [&](const Difference& one) {
      if (outcomes_[one.place].kind == OutcomeKind::rejected) return;
      const char* why =
          one.stored == nullptr
              ? kUnreadableColumn
              : "the row with this effect key has another value; list the column in may_differ if these are one "
                "operation, or else add \"site\" to effect_key";
      outcomes_[one.place] =
          rejected(Reason::exists_otherwise, "column " + table_.columns[one.column].name + ": " + why);
    };
    std::erase_if(differences, [&](const Difference& one) {
      const SqlType::Kind kind = layout_.types[one.column].kind;
      const bool is_certain = !dialect_.traits().casts_to_column_types || kind == SqlType::Kind::text ||
                              one.stored == nullptr || !*one.stored ||
                              row_at(one.place).values[one.column].form != SqlValue::Form::text;
      if (is_certain) reject(one);
      return is_certain;
    });
    for (std::span<const Difference> rest(differences); !rest.empty();) {
      const auto part = rest.first(static_cast<std::size_t>(std::min(kMostCasts, std::ssize(rest))));
      rest = rest.subspan(part.size());
      std::vector<const SqlType*> types;
      std::vector<SqlValue> values;
      for (const Difference& one : part) {
        types.push_back(&layout_.types[one.column]);
        const SqlRow& row = row_at(one.place);
        const SqlValue sent = sql_lent(row.values[one.column]);
        const bool may_be_null = row.finite && one.stored->value_or("").find("Infinity") == std::string::npos;
        values.push_back(may_be_null ? without_infinity(sent).value_or(sent) : sent);
      }
      HOLDFAST_TRY(ask(casts_statement(dialect_, types), std::move(values)));
      for (std::size_t n = 0; n < part.size(); ++n) {
        if (rows_back_.rows.at(0).at(n) != *part[n].stored) reject(part[n]);
      }
    }
    return {};
  }

  // Of the two that are behind one key.
  bool is_other_content(const Holding& held, const SqlRow& row) const {
    if (held.claimed_by) return row_at(*held.claimed_by).digest != row.digest;
    return !held.digest.empty() && held.digest != to_hex(row.digest);
  }

  void judge(const Holdings& holdings, const KeyOf& key_of, const Places& places, bool digest) {
    for (const std::size_t place : places) {
      const Holding& held = holdings.at(key_of(row_at(place)));
      if (held.claimed_by == place) continue;
      if (!held.known) {
        outcomes_[place] = retry("contended");  // gone again: the next try finds out
      } else if (digest && is_other_content(held, row_at(place))) {
        outcomes_[place] = rejected(Reason::exists_otherwise);
      } else {
        // A table with an effect key of its own expects several messages about one effect.
        const bool expected = table_.mode != SqlMode::inbox && row_at(place).effect != row_at(place).key;
        const bool is_identical = digest && !held.digest.empty();  // as when a record has taken two gateways
        outcomes_[place] = expected || is_identical ? harmless_duplicate() : accepted(OutcomeKind::duplicate);
        if (table_.mode == SqlMode::insert_ignore) outcomes_[place].reason = Reason::discarded;  // D16
      }
    }
  }

  // Rows that have one effect key follow each other, so that the last one stands in the end.
  std::vector<Places> turns() const {
    std::map<std::string_view, std::size_t> seen;
    std::vector<Places> turns;
    for (const std::size_t place : in_table(with_outcome(OutcomeKind::delivered, every_place()))) {
      const std::size_t turn = seen[row_at(place).effect]++;
      if (turn == turns.size()) turns.emplace_back();
      turns[turn].push_back(place);
    }
    return turns;
  }

  // A refill's copy may restore a row.
  Places claimed_upserts() const {
    Places places = layout_.inbox_owner && batch_.refill == 0 ? every_place() : Places();
    std::erase_if(places, [&](std::size_t place) { return !rows_[place].is_claimable; });
    return places;
  }

  // The claim covers the content, rows and columns, so only a record that would write the same again is skipped.
  Result<void> claim_upserts() {
    const Places places = claimed_upserts();
    for (const std::size_t place : places) {
      const SqlRow& row = rows_[place];
      std::string written = row.key + ' ' + to_hex(row.digest);
      for (const SqlRow& one : row.table_rows()) written.append(" ").append(one.effect);
      for (const SqlColumn& column : table_.columns) {
        if (column.updated && !column.is_optional) written.append("\n").append(column.name);
      }
      upsert_claims_[&row] = second_claim_key(owner_, to_hex(blake2b_256({as_bytes(written)})));
    }
    HOLDFAST_TRY(claim(places));
    for (Outcome& outcome : outcomes_) outcome.is_unchecked = outcome.kind == OutcomeKind::duplicate;
    return {};
  }

  Result<void> upsert() {
    if (table_.rows && items_.empty()) return {};
    std::deque<std::vector<SqlValue>> values;
    std::vector<SqlCall> calls;
    const std::size_t affected_before = affected_;
    for (const Places& turn : turns()) {
      const auto write_part = [&](const Places& part) -> Result<void> {
        if (locks_rows()) return insert_or_update(part);
        std::string statement = dialect_.upsert_statement(table_, part.size(), layout_);
        if (layout_.count_rows) return write_rows(statement, part, values_for_table(part));
        if (calls.empty()) statement = guarded(std::move(statement));  // its lock lasts for the others
        calls.push_back({std::move(statement), values.emplace_back(values_for_table(part))});
        return {};
      };
      HOLDFAST_TRY(in_parts(turn, into_, write_part));
    }
    if (!calls.empty()) HOLDFAST_TRY(ask_all(calls));
    const std::size_t rows = table_.rows ? items_.size() : rows_.size();
    const bool all_applied =
        !calls.empty() && affected_ - affected_before == rows * dialect_.traits().affected_by_update;
    if (all_applied || batch_.stored_sequences == nullptr || !is_versioned_by_sequence(table_)) return {};
    return read_stored_sequences();
  }

  Result<void> read_stored_sequences() {
    std::map<std::string, Sequence> stored;
    const auto read_part = [&](const Places& part) -> Result<void> {
      HOLDFAST_TRY(ask(versions_statement(dialect_, table_, true, part.size()), keys_of(part, effect_key)));
      for (const auto& row : rows_back_.rows) stored[row.at(0).value_or("")] = stored_sequence(row.at(1).value_or(""));
      return {};
    };
    HOLDFAST_TRY(in_parts(turns().front(), into_, read_part));
    for (const std::size_t place : in_table(every_place()))
      batch_.stored_sequences->push_back(stored[row_at(place).effect]);
    return {};
  }

  // A row that another session inserts meanwhile is found and locked by insert_or_look().
  Result<void> insert_or_update(const Places& part) {
    Holdings holdings;
    for (const std::size_t place : part) holdings[row_at(place).effect].claimed_by = place;
    const auto held = [&](std::size_t place) -> const Holding& { return holdings.at(row_at(place).effect); };
    HOLDFAST_TRY(look(into_, table_.effect_column, effect_key, part, false, holdings));
    Places absent = part;
    std::erase_if(absent, [&](std::size_t place) { return !held(place).claimed_by; });
    HOLDFAST_TRY(insert_or_look(into_, table_.effect_column, effect_key, absent, false, holdings));
    std::vector<SqlValue> values;
    std::size_t updates = 0;
    for (const std::size_t place : part) {
      const SqlRow& row = row_at(place);
      const SqlValue* version = version_of(row);
      const Holding& there = held(place);
      if (there.claimed_by) continue;
      if (there.version && version != nullptr && !updates_version(*version, *there.version)) continue;
      for (const std::size_t i : order_) {
        if (table_.columns[i].updated) values.push_back(sql_lent(row.values[i]));
      }
      values.push_back(lent_text(row.effect));
      if (version != nullptr && !layout_.text_version) values.push_back(sql_lent(*version));
      ++updates;
    }
    if (updates == 0) return {};
    return ask(dialect_.upsert_statement(table_, 1, layout_), std::move(values), updates);
  }

  bool updates_version(const SqlValue& sent, std::string_view held) const {
    return is_versioned_by_arrival(table_) ? arrival_wins(as_text(sent.view()), held) : version_at_least(sent, held);
  }

  const SqlValue* version_of(const SqlRow& row) const {
    for (std::size_t i = 0; i < table_.columns.size(); ++i) {
      if (table_.columns[i].name == table_.version_column) return &row.values[i];
    }
    return nullptr;
  }

  Result<void> insert(const Places& places) {
    return in_parts(places, into_, [&](const Places& part) {
      std::vector<SqlValue> values;
      const std::string statement = insert_statement(dialect_, bind(into_, part, values), in_text(part));
      return write_rows(statement, part, std::move(values));
    });
  }

  std::string guarded(std::string insert) const {
    if (&dialect_ != &postgres_dialect()) return insert;
    return with_type_guard(std::move(insert), table_, layout_);
  }

  // Like ask(), for the data table. A trigger that routes a row elsewhere reports it as skipped, just like one that
  // discards it; the difference is whether the transaction wrote to some other table. If only some rows were skipped,
  // those writes cannot be attributed, and the caller finds out with smaller batches.
  Result<void> write_rows(const std::string& statement, const Places& part, std::vector<SqlValue> values) {
    if (!layout_.count_rows) return ask(guarded(statement), std::move(values), part.size());
    const auto before = rows_written_anywhere();
    if (!before.ok()) return before.error();
    HOLDFAST_TRY(ask(guarded(statement), std::move(values)));
    if (rows_back_.affected >= part.size()) return {};
    SqlRows answer = std::move(rows_back_);
    std::size_t stored = answer.affected;
    if (table_.effect_key) {
      Holdings unused;
      HOLDFAST_TRY(look(into_, table_.effect_column, effect_key, part, false, unused));
      stored = std::max(stored, rows_back_.rows.size());
    }
    const auto after = rows_written_anywhere();
    if (!after.ok()) return after.error();
    const bool routed = stored == 0 && (part.size() == 1 ? *after > *before : *after == *before + part.size());
    discarded_ = stored < part.size() && !routed;
    if (discarded_) return Error{ErrorKind::unavailable, "a row was discarded"};
    if (routed) routed_.insert(part.begin(), part.end());
    rows_back_ = std::move(answer);
    return {};
  }

  Result<std::size_t> rows_written_anywhere() {
    HOLDFAST_TRY(ask(dialect_.traits().written_rows_query, {}));
    return parse_decimal<std::size_t>(rows_back_.rows.at(0).at(0).value_or("")).value_or(0);
  }

  // Of several rows with one key the first goes; the others find it there.
  Result<Holdings> insert_new(const SqlInto& into, const std::string& key, const KeyOf& key_of, const Places& places,
                              bool digest) {
    Holdings holdings;
    Places first;
    for (const std::size_t place : places) {
      const auto [held, is_first] = holdings.try_emplace(key_of(row_at(place)));
      if (is_first) first.push_back(place);
      if (is_first) held->second.claimed_by = place;
    }
    const Result<void> done = in_parts(first, into, [&](const Places& part) -> Result<void> {
      return dialect_.traits().returns_new_keys ? insert_unless_there(into, key, key_of, part, digest, holdings)
                                                : insert_or_look(into, key, key_of, part, digest, holdings);
    });
    if (!done.ok()) return done.error();
    return holdings;
  }

  Result<void> insert_unless_there(const SqlInto& into, const std::string& key, const KeyOf& key_of, const Places& part,
                                   bool digest, Holdings& holdings) {
    const bool is_claim = into.table != table_.name;
    const bool finds_duplicates = is_claim || table_.mode != SqlMode::inbox;
    std::vector<SqlValue> values;
    const std::string statement =
        dialect_.insert_new_statement(bind(into, part, values), key, part.size(), finds_duplicates && batch_.guard);
    HOLDFAST_TRY(is_claim ? ask(statement, std::move(values)) : write_rows(statement, part, std::move(values)));
    if (rows_back_.rows.size() == part.size()) return {};
    std::set<std::string, std::less<>> in;
    for (const auto& row : rows_back_.rows) in.insert(row.at(0).value_or(""));
    Places there;
    for (const std::size_t place : part) {
      const std::string& its = key_of(row_at(place));
      if (in.contains(its)) continue;
      holdings.at(its) = {std::nullopt, !digest, ""};
      there.push_back(place);
    }
    if (digest) HOLDFAST_TRY(look(into, key, key_of, there, digest, holdings));
    return {};
  }

  // Refused for a duplicate as a whole, until those that are there have been taken out. A refusal that none of them
  // explains is that of another constraint.
  Result<void> insert_or_look(const SqlInto& into, const std::string& key, const KeyOf& key_of, Places part,
                              bool digest, Holdings& holdings) {
    while (!part.empty()) {
      // A refused array may have written some of its rows, which would then look like duplicates.
      const bool must_undo = uses_arrays() && part.size() > 1;
      const bool needs_savepoint = must_undo && !untouched_;
      if (needs_savepoint) HOLDFAST_TRY(ask("SAVEPOINT holdfast", {}));
      const Result<void> inserted = ask(dialect_.insert_new_statement(into, key, in_text(part), batch_.guard),
                                        values_for(into, part), part.size());
      if (inserted.ok() || !refusal_ || meaning_of(dialect_, *refusal_, {}).outcome.reason != Reason::exists_otherwise)
        return inserted;
      const SqlRefusal duplicate = *std::exchange(refusal_, std::nullopt);
      if (must_undo) HOLDFAST_TRY(ask(needs_savepoint ? "ROLLBACK TO SAVEPOINT holdfast" : "ROLLBACK", {}));
      if (must_undo && !needs_savepoint) HOLDFAST_TRY(begin());
      HOLDFAST_TRY(look(into, key, key_of, part, digest, holdings));
      const auto gone = std::erase_if(
          part, [&](std::size_t place) { return !holdings.at(key_of(row_at(place))).claimed_by.has_value(); });
      if (gone > 0) continue;
      refusal_ = duplicate;
      return inserted;
    }
    return {};
  }

  // Which of them are there.
  Result<void> look(const SqlInto& into, const std::string& key, const KeyOf& key_of, const Places& part, bool digest,
                    Holdings& holdings) {
    const bool has_owner = layout_.inbox_owner && into.table != table_.name;
    const bool locks = locks_rows() && into.table == table_.name;
    HOLDFAST_TRY(ask(locks
                         ? versions_statement(dialect_, table_, layout_.text_version, part.size()) + " FOR UPDATE"
                         : existing_statement(dialect_, into.table, key, digest, part.size(), has_owner),
                     keys_of(part, key_of)));
    for (const auto& row : rows_back_.rows) {
      const auto held = holdings.find(row.at(0).value_or(""));
      if (held == holdings.end()) continue;
      held->second = {std::nullopt, true, digest ? row.at(1).value_or("") : ""};
      if (locks && layout_.text_version) held->second.version = row.at(1);
      held->second.is_of_other_table = has_owner && row.at(2).value_or(owner_) != owner_;
    }
    return {};
  }

  template <typename Work>
  Result<void> in_parts(const Places& places, const SqlInto& into, Work work) {
    const std::size_t most =
        std::min(dialect_.traits().max_rows, connection_.max_values() / std::max<std::size_t>(1, into.columns.size()));
    for (std::size_t from = 0; from < places.size(); from += most) {
      const std::size_t to = std::min(places.size(), from + most);
      HOLDFAST_TRY(work(Places(places.begin() + static_cast<std::ptrdiff_t>(from),
                               places.begin() + static_cast<std::ptrdiff_t>(to))));
    }
    return {};
  }

  static SqlValue lent_text(const std::string& text) { return {SqlValue::Form::text, {}, as_bytes(text)}; }

  std::vector<SqlValue> keys_of(const Places& places, const KeyOf& key_of) const {
    std::vector<SqlValue> keys(places.size());
    std::ranges::transform(places, keys.begin(), [&](std::size_t place) { return lent_text(key_of(row_at(place))); });
    return keys;
  }
  std::vector<SqlValue> values_for(const SqlInto& into, const Places& places) const {
    return into.table == table_.name ? values_for_table(places) : values_for_inbox(places);
  }
  // Appends the parameters for an INSERT of these rows, and returns what to make its statement of.
  SqlInto bind(SqlInto into, const Places& places, std::vector<SqlValue>& parameters) const {
    static const SqlType kKeyType = parse_sql_type("text"), kDigestType = parse_sql_type("bytea");
    const bool is_claim = into.table != table_.name;
    std::vector<const SqlType*> types;
    if (is_claim || table_.effect_key) types.push_back(&kKeyType);
    if (is_claim ? layout_.inbox_digest : digest_in_table()) types.push_back(&kDigestType);
    if (is_claim && layout_.inbox_owner) types.push_back(&kKeyType);
    for (std::size_t n = 0; !is_claim && n < order_.size(); ++n) types.push_back(&layout_.types.at(order_[n]));
    std::vector<SqlValue> values = values_for(into, places);
    into.packed = connection_.pack_rows(types, values, parameters);
    if (into.packed.empty()) std::ranges::move(values, std::back_inserter(parameters));
    return into;
  }
  std::vector<SqlValue> values_for_inbox(const Places& places) const {
    std::vector<SqlValue> values;
    values.reserve(places.size() * inbox_.columns.size());
    for (const std::size_t place : places) {
      values.push_back(lent_text(claim_key_(row_at(place))));
      if (layout_.inbox_digest) values.push_back(sql_bytes(row_at(place).digest));
      if (layout_.inbox_owner) values.push_back(lent_text(owner_));
    }
    return values;
  }
  std::vector<SqlValue> values_for_table(const Places& places) const {
    std::vector<SqlValue> values;
    values.reserve(places.size() * into_.columns.size());
    for (const std::size_t place : places) {
      const SqlRow& row = row_at(place);
      if (table_.effect_key) values.push_back(lent_text(row.effect));
      if (digest_in_table()) values.push_back(sql_bytes(row.digest));
      for (const std::size_t i : order_) values.push_back(sql_lent(row.values[i]));
    }
    return values;
  }

  // The answer is in rows_back_, a refusal in refusal_. `rows`: how many the values are, if the text has in_text().
  Result<void> ask(const std::string& statement, std::vector<SqlValue> values, std::size_t rows = 1) {
    if (statement == "COMMIT") before_commit_ = false;
    const SqlCall call{statement, values};
    return rows > 1 && uses_arrays() ? take(connection_.run_array(statement, values, rows)) : ask_all({&call, 1});
  }

  Result<void> ask_all(std::span<const SqlCall> calls) {
    open_ = open_ || !begin_.empty();
    return take(connection_.run_all(std::exchange(begin_, {}), calls));
  }

  Result<void> take(Result<SqlAnswer> answer) {
    untouched_ = false;
    if (!answer.ok()) return answer.error();
    if (auto* refusal = std::get_if<SqlRefusal>(&*answer)) {
      refusal_ = std::move(*refusal);
      return Error{ErrorKind::unavailable, "refused"};
    }
    rows_back_ = std::get<SqlRows>(*std::move(answer));
    affected_ += rows_back_.affected;
    if (rows_back_.in_doubt) return not_known();
    return {};
  }

  SqlConnection& connection_;
  const SqlDialect& dialect_;
  const SqlBatch& batch_;
  const SqlTable& table_;
  const SqlLayout& layout_;
  const SqlInto inbox_;
  const std::string owner_;  // of its claims
  const SqlInto into_;
  const std::vector<std::size_t> order_;  // of the columns' values
  const std::vector<std::size_t> compared_;
  const std::optional<std::size_t> key_;  // the column with the record's key
  const std::span<const SqlRow> rows_;
  std::vector<const SqlRow*> items_;
  Places first_item_;             // by record
  std::optional<Outcome> partly_rejected_;  // of a record that has written its claim, or some of its items
  std::optional<Outcome> copies_held_;      // the table cannot do what their refill asks
  std::vector<Outcome> outcomes_;
  std::map<std::string_view, std::string> second_claims_;  // by the record's key, which another table has claimed
  std::map<const SqlRow*, std::string> upsert_claims_;
  const KeyOf claim_key_ = [this](const SqlRow& row) -> const std::string& {
    if (const auto own = upsert_claims_.find(&row); own != upsert_claims_.end()) return own->second;
    const auto second = second_claims_.find(row.key);
    return second == second_claims_.end() ? row.key : second->second;
  };
  std::set<std::size_t> routed_;  // a trigger has written these to another table
  SqlRows rows_back_;
  std::optional<SqlRefusal> refusal_;
  std::size_t other_bytes_ = 0;  // of the other tables' rows in this transaction
  std::size_t affected_ = 0;  // by all statements so far
  std::string begin_;         // not sent yet
  bool discarded_ = false;    // a trigger or rule dropped a row
  bool untouched_ = false;    // no statement has run since the transaction began
  bool open_ = false;  // a transaction that a refusal does not end

  bool before_commit_ = false;  // begin() has run, and COMMIT has not been sent
};

}  // namespace

Result<SqlCarried> carry(SqlConnection& connection, const SqlBatch& batch) {
  HOLDFAST_TRY(check_for_index(connection, batch));
  const bool may_search = !has_failed_search(batch);
  Result<SqlCarried> carried = Transaction(connection, batch).run();
  // A new transaction, because the refusal may have ended the first.
  if (carried.ok() && may_search && has_failed_search(batch)) return Transaction(connection, batch).run();
  return carried;
}

Result<SqlCarried> carry_together(SqlConnection& connection, std::span<const SqlBatch> batches) {
  std::deque<Transaction> parts;
  for (const SqlBatch& batch : batches) {
    HOLDFAST_TRY(check_for_index(connection, batch));
    parts.emplace_back(connection, batch);
  }
  return Transaction::run_together(parts);
}

}  // namespace holdfast
