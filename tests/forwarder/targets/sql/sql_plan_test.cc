// What is pure about a target in a database: names, statements, the tables it prints, what a refusal means.
#include <gtest/gtest.h>

#include <algorithm>

#include "forwarder/code.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_refusal.h"
#include "forwarder/targets/sql/model/sql_row.h"
#include "forwarder/targets/sql/model/sql_schema.h"
#include "forwarder/targets/sql/model/sql_statement.h"
#include "tests/forwarder/targets/documented_answers.h"

namespace holdfast {
namespace {

SqlTable refunds(SqlMode mode = SqlMode::inbox) {
  SqlTable table;
  table.subjects = {">"};
  table.name = "ledger.refunds";
  table.mode = mode;
  table.effect_key = EffectKey();
  SqlColumn amount;
  amount.name = "amount";
  amount.source = ColumnSource::field;
  amount.field = *parse_field_path("amount");
  amount.required = true;
  amount.type = "numeric(12,2)";
  SqlColumn at;
  at.name = "at";
  at.source = ColumnSource::timestamp;
  table.columns = {amount, at};
  return table;
}

TEST(SqlName, OnlyPlainNames_AreNames) {
  for (const char* good : {"a", "_a", "Refunds_2", "ledger.refunds"}) EXPECT_TRUE(valid_sql_table(good)) << good;
  for (const char* bad : {"", ".", "a.", ".a", "a.b.c", "2a", "a b", "a\"b", "a`b", "a;b", "a-b", "\xc3\xa4", "a'b"})
    EXPECT_FALSE(valid_sql_table(bad)) << bad;
  EXPECT_TRUE(valid_sql_name(std::string(63, 'a')));
  EXPECT_FALSE(valid_sql_name(std::string(64, 'a')));
  EXPECT_FALSE(valid_sql_name("a.b"));
}

TEST(SqlStatement, Postgres_LetsTheConstraintDecide) {
  const SqlTable table = refunds();
  EXPECT_EQ(postgres_dialect().insert_new_statement(into_table(table), "effect_key", 2, false),
            R"(INSERT INTO "ledger"."refunds" ("effect_key", "amount", "at") VALUES ($1,$2,$3),($4,$5,$6))"
            R"( ON CONFLICT ("effect_key") DO NOTHING RETURNING "effect_key")");
  EXPECT_EQ(existing_statement(postgres_dialect(), "inbox", "message_id", true, 2),
            R"(SELECT "message_id", encode("content_digest", 'hex') FROM "inbox" WHERE "message_id" IN ($1,$2))");
}

TEST(SqlStatement, ClaimsAndRows_GoInOne) {
  EXPECT_EQ(postgres_dialect().claim_and_write_statement(into_inbox(refunds(), false), into_table(refunds()), 2),
            R"(WITH claimed AS (INSERT INTO "inbox" ("message_id") VALUES ($1),($2) RETURNING 1), )"
            R"(written AS (INSERT INTO "ledger"."refunds" ("effect_key", "amount", "at") VALUES ($3,$4,$5),($6,$7,$8)))"
            R"( SELECT 1 / (count(*) = 2)::int FROM claimed)");
  EXPECT_EQ(mysql_dialect().claim_and_write_statement(into_inbox(refunds(), false), into_table(refunds()), 2),
            "BEGIN NOT ATOMIC START TRANSACTION; INSERT INTO `inbox` (`message_id`) VALUES (?),(?); "
            "INSERT INTO `ledger`.`refunds` (`effect_key`, `amount`, `at`) VALUES (?,?,?),(?,?,?); COMMIT; END");
}

TEST(SqlStatement, Mysql_NeverIgnores) {
  const SqlTable table = refunds(SqlMode::insert);
  EXPECT_EQ(
      mysql_dialect().insert_new_statement(into_table(table), "effect_key", 2, false),
      "INSERT INTO `ledger`.`refunds` (`effect_key`, `content_digest`, `amount`, `at`) VALUES (?,?,?,?),(?,?,?,?)");
}

TEST(SqlStatement, AnUpsertWithAVersion_KeepsWhatIsNewer) {
  SqlTable table = refunds(SqlMode::upsert);
  EXPECT_EQ(mysql_dialect().upsert_statement(table, 1, {}),
            "INSERT INTO `ledger`.`refunds` (`effect_key`, `amount`, `at`) VALUES (?,?,?) ON DUPLICATE KEY UPDATE "
            "`amount` = VALUES(`amount`), `at` = VALUES(`at`)");
  table.version_column = "amount";
  EXPECT_EQ(mysql_dialect().upsert_statement(table, 1, {}),
            "INSERT INTO `ledger`.`refunds` (`effect_key`, `amount`, `at`) VALUES (?,?,?) ON DUPLICATE KEY UPDATE "
            "`at` = IF(`amount` IS NULL OR VALUES(`amount`) >= `amount`, VALUES(`at`), `at`), "
            "`amount` = IF(`amount` IS NULL OR VALUES(`amount`) >= `amount`, VALUES(`amount`), `amount`)");
  EXPECT_EQ(postgres_dialect().upsert_statement(table, 1, {}),
            R"(INSERT INTO "ledger"."refunds" AS held ("effect_key", "amount", "at") VALUES ($1,$2,$3))"
            R"( ON CONFLICT ("effect_key") DO UPDATE SET "amount" = excluded."amount", "at" = excluded."at")"
            R"( WHERE held."amount" IS NULL OR excluded."amount" >= held."amount")");
}

TEST(SqlSchema, PrintsEachTableOnce) {
  EXPECT_EQ(sql_schema(postgres_dialect(), {refunds(), refunds()}, true),
            "CREATE TABLE IF NOT EXISTS \"inbox\" (\n"
            "  \"message_id\" text COLLATE \"C\" NOT NULL PRIMARY KEY,\n"
            "  \"content_digest\" bytea,\n"
            "  \"taken_at\" timestamptz NOT NULL DEFAULT now(),\n"
            "  \"holdfast_table\" text\n"
            ");\n"
            "\n"
            "CREATE TABLE \"ledger\".\"refunds\" (\n"
            "  \"effect_key\" text COLLATE \"C\" NOT NULL PRIMARY KEY,\n"
            "  \"amount\" numeric(12,2) NOT NULL,\n"
            "  \"at\" timestamptz\n"
            ");\n");
}

// Anybody who has the message can make it again.
TEST(SqlRow, TheDigest_IsOfSubjectAndPayloadAlone) {
  DueRecord record;
  record.envelope.subject = "a";
  record.envelope.payload = {'b'};
  const Delivery delivery{&record, "msg:1"};
  const SqlTable table = [] {
    SqlTable plain = refunds();
    plain.columns.clear();
    return plain;
  }();
  const auto digest_of = [&] {
    return to_hex(std::get<SqlRow>(sql_row(postgres_dialect(), table, "s", delivery, 0)).digest);
  };
  const std::string first = digest_of();
  // printf '\1\0\0\0\0\0\0\0ab' | b2sum -l 256
  EXPECT_EQ(first, "d416e2b661b731aa289c563bb49a50308cd289c3df1cbb948c87b44615b8e296");
  record.envelope.headers = {{"Trace", "1"}};
  EXPECT_EQ(digest_of(), first);
  record.envelope.payload = {'c'};
  EXPECT_NE(digest_of(), first);
}

TEST(SqlRow, StringInAJsonColumn_KeepsItsReleasedEscapes) {
  const std::string_view payload = R"({"note":"a\"b\\\n"})";
  DueRecord record;
  record.envelope.payload.assign(payload.begin(), payload.end());
  SqlTable table = refunds();
  table.columns.resize(1);
  table.columns[0].source = ColumnSource::field;
  table.columns[0].field = *parse_field_path("note");
  const SqlType type = parse_sql_type("json");
  const auto row = sql_row(postgres_dialect(), table, "s", {&record, "msg:1"}, 0, {&type, 1});
  ASSERT_TRUE(std::holds_alternative<SqlRow>(row));
  EXPECT_EQ(as_text(std::get<SqlRow>(row).values.at(0).view()), "\"a\\u0022b\\u005c\\u000a\"");
}

TEST(SqlRow, OfAPayloadThatWasLeftOut_IsNull_OrRefusedWhereItIsRequired) {
  DueRecord record;
  record.envelope.subject = "a";
  const Delivery delivery{&record, "msg:1"};
  SqlTable table = refunds();
  table.columns.resize(1);
  SqlColumn& column = table.columns[0];
  column.field = *parse_field_path("_nats_sinks.size_bytes");  // there in whatever is no JSON, an empty payload too
  const auto made = [&](bool omitted, bool required) {
    record.envelope.payload_omitted = omitted;
    record.envelope.original_size = omitted ? 500 : 0;
    column.required = required;
    return sql_row(postgres_dialect(), table, "s", delivery, 0);
  };
  for (const ColumnSource source : {ColumnSource::payload, ColumnSource::payload_text, ColumnSource::field}) {
    SCOPED_TRACE(static_cast<int>(source));
    column.source = source;
    const auto empty = made(false, true), absent = made(true, false), refused = made(true, true);
    ASSERT_TRUE(std::holds_alternative<SqlRow>(empty));
    EXPECT_NE(std::get<SqlRow>(empty).values.at(0).form, SqlValue::Form::null);
    ASSERT_TRUE(std::holds_alternative<SqlRow>(absent));
    EXPECT_EQ(std::get<SqlRow>(absent).values.at(0).form, SqlValue::Form::null);
    ASSERT_TRUE(std::holds_alternative<Outcome>(refused));
    EXPECT_EQ(std::get<Outcome>(refused).kind, OutcomeKind::rejected);
    EXPECT_EQ(std::get<Outcome>(refused).reason, Reason::payload_omitted);
  }
}

// --- Refusals

std::string state_of(const SqlDialect& dialect, const SqlRefusal& refusal) {
  const SqlMeaning meaning = meaning_of(dialect, refusal, {"amount"});
  const char* who = meaning.blame == SqlBlame::session ? "session " : meaning.blame == SqlBlame::all ? "all " : "one ";
  const Outcome& outcome = meaning.outcome;
  return who + std::string(outcome.kind == OutcomeKind::rejected ? reason_text(outcome.reason) : outcome.state);
}

TEST(SqlRefusal, WhatIsNotKnown_IsAHold_AndBlamesNobody) {
  for (const char* state : {"", "XX000", "99999", "24000"}) {
    SqlRefusal refusal;
    refusal.state = state;
    EXPECT_EQ(state_of(postgres_dialect(), refusal), "one unknown_error") << state;
    EXPECT_EQ(meaning_of(postgres_dialect(), refusal, {}).outcome.kind, OutcomeKind::hold_lane);
  }
  for (const int number : {0, 1, 1030, 1999, 9999}) {
    SqlRefusal refusal;
    refusal.number = number;
    EXPECT_EQ(state_of(mysql_dialect(), refusal), "one unknown_error") << number;
    EXPECT_EQ(meaning_of(mysql_dialect(), refusal, {}).outcome.kind, OutcomeKind::hold_lane);
  }
}

TEST(SqlRefusal, AColumnThatWeDoNotWrite_BlamesTheTable) {
  SqlRefusal refusal{"23502", 0, "amount", "", ""};
  EXPECT_EQ(state_of(postgres_dialect(), refusal), "one rejected");
  refusal.column = "must";
  EXPECT_EQ(state_of(postgres_dialect(), refusal), "all column_mismatch");
}

TEST(SqlRefusal, ARowThatNoPartitionTakes_WaitsForOne) {
  SqlRefusal refusal{"23514", 0, "", "", ""};
  EXPECT_EQ(state_of(postgres_dialect(), refusal), "one no_partition");
  refusal.constraint = "small";
  EXPECT_EQ(state_of(postgres_dialect(), refusal), "one rejected");
}

TEST(SqlRefusal, Postgres_ByItsClasses) {
  const std::pair<const char*, const char*> all[] = {{"08006", "session "},
                                                     {"57P01", "session "},
                                                     {"28P01", "session credentials_refused"},
                                                     {"3D000", "session no_database"},
                                                     {"53300", "session no_resources"},
                                                     {"53100", "all disk_full"},
                                                     {"53200", "all no_resources"},
                                                     {"58030", "all disk_full"},
                                                     {"25006", "all read_only"},
                                                     {"40001", "all contended"},
                                                     {"40P01", "all contended"},
                                                     {"57014", "one contended"},
                                                     {"42P01", "all no_table"},
                                                     {"42703", "all no_column"},
                                                     {"42501", "one no_privilege"},
                                                     {"42P10", "all no_unique_key"},
                                                     {"42804", "all column_mismatch"},
                                                     {"42601", "all statement_refused"},
                                                     {"22001", "one rejected"},
                                                     {"22P02", "one rejected"},
                                                     {"23505", "one exists_otherwise"},
                                                     {"23503", "one parent_missing"},
                                                     {"P0001", "one raised"},
                                                     {"54000", "one oversize"}};
  for (const auto& [state, meant] : all) {
    SqlRefusal refusal;
    refusal.state = state;
    EXPECT_EQ(state_of(postgres_dialect(), refusal), meant) << state;
  }
}

TEST(SqlRefusal, Mysql_ByItsNumbers) {
  const std::pair<int, const char*> all[] = {{1053, "session "},
                                             {1045, "session credentials_refused"},
                                             {1049, "session no_database"},
                                             {1040, "session no_resources"},
                                             {1213, "all contended"},
                                             {1205, "all contended"},
                                             {1317, "one contended"},
                                             {1969, "one contended"},
                                             {3024, "one contended"},
                                             {1290, "all read_only"},
                                             {1114, "all disk_full"},
                                             {1146, "all no_table"},
                                             {1054, "all no_column"},
                                             {1364, "all column_mismatch"},
                                             {1406, "one rejected"},
                                             {1366, "one rejected"},
                                             {1264, "one rejected"},
                                             {1048, "one rejected"},
                                             {4025, "one rejected"},
                                             {1062, "one exists_otherwise"},
                                             {1644, "one raised"},
                                             {1452, "one parent_missing"}};
  for (const auto& [number, meant] : all) {
    SqlRefusal refusal;
    refusal.number = number;
    EXPECT_EQ(state_of(mysql_dialect(), refusal), meant) << number;
  }
}

// The row of forwarder/targets/sql/RESPONSES.md that names all of these words.
bool documented(const std::vector<std::string>& words) {
  static const std::vector<DocumentedSqlRow> kRows = documented_sql_rows();
  for (const DocumentedSqlRow& row : kRows) {
    const auto has = [&](const std::string& word) { return row.native.find(word) != std::string::npos; };
    if (std::ranges::all_of(words, has)) return true;
  }
  return false;
}

TEST(SqlRefusal, EveryRule_HasItsText_AndItsRowInTheTable) {
  for (const SqlDialect* dialect : {&postgres_dialect(), &mysql_dialect()}) {
    for (const SqlRule& rule : dialect->traits().rules) {
      const std::string named = dialect == &mysql_dialect() ? std::to_string(rule.number) : rule.state;
      const bool rejects = rule.kind == OutcomeKind::rejected, ends = rule.blame == SqlBlame::session;
      EXPECT_EQ(rejects, rule.reason != Reason::none) << named;
      const std::string code = rejects ? std::string(reason_text(rule.reason)) : *rule.code ? rule.code : "unreachable";
      EXPECT_TRUE(rejects || !code_text(code).empty()) << code;
      SqlRefusal refusal;
      refusal.state = rule.state;
      refusal.number = rule.number;
      EXPECT_TRUE(!ends || code_of(session_error(*dialect, refusal)) == code) << code;
      const char* outcome = ends                                    ? "outcome unknown"
                            : rejects                               ? "rejected"
                            : rule.kind == OutcomeKind::hold_lane   ? "hold the lane"
                            : rule.kind == OutcomeKind::hold_target ? "hold the target"
                                                                    : "retry";
      EXPECT_TRUE(documented({named, outcome + (" `" + code + '`')})) << named << ' ' << outcome << ' ' << code;
    }
  }
}

}  // namespace
}  // namespace holdfast
