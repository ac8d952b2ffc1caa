// Which records have an effect, and what their rows keep, in each database and through each driver.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <thread>

#include "forwarder/refill_claims.h"
#include "forwarder/targets/sql/checks/sql_privileges.h"
#include "forwarder/targets/sql/model/sql_copies.h"
#include "forwarder/targets/sql/sql_factory.h"
#include "forwarder/targets/sql/sql_readback.h"
#include "tests/forwarder/targets/sql/oracle_scene.h"

namespace holdfast {
namespace {

using enum OutcomeKind;

constexpr const char* kSaleKey = "effect_key = { payload_field = 'id' }\n";
constexpr const char* kOpenSale = R"({"id":1,"state":"open"})";
constexpr const char* kVoidSale = R"({"id":1,"state":"void"})";

DueRecord keyed_record(std::string key, std::string_view payload, std::string subject = "sale.a",
                       std::vector<Header> headers = {}) {
  DueRecord record = made_record(1, payload, std::move(subject));
  record.key = std::move(key);
  record.envelope.headers = std::move(headers);
  return record;
}

class SqlEffects : public testing::TestWithParam<std::string> {
 protected:
  static bool is(const char* database) { return GetParam().starts_with(database); }
  static bool uses_odbc() { return GetParam().ends_with("Odbc"); }
  static DatabaseKind kind() { return is("Postgres") ? DatabaseKind::postgres : DatabaseKind::mysql; }
  static const SqlDialect& dialect() { return is("Oracle") ? oracle_dialect() : dialect_of(kind()); }

  void SetUp() override {
    const std::string why = is("Oracle")  ? H2Server::why_none()
                            : uses_odbc() ? why_no_odbc(kind())
                                          : DatabaseServer::why_none(kind());
    if (!why.empty()) GTEST_SKIP() << why;
  }

  // Configures a new table, which statements call "{0}".
  void configure(const std::string& keys) {
    static int tables = 0;
    Findings findings;
    const auto read = [&](ConfigTable& in) {
      options_ = SqlTargetFactory(in, TargetContext{"till1", "db", {}}, dialect()).options();
    };
    CHECK(!ConfigTable::parse("host = '127.0.0.1'\ndatabase = 'd'\nuser = 'u'\n[[table]]\ntable = 't'\n" + keys,
                              findings, read));
    EXPECT_TRUE(findings.errors().empty()) << keys;
    table().name = fmt::format("effects{}", ++tables);
    table().inbox = table().name + "_inbox";
    options_.server = is("Oracle") ? H2Server::shared().address() : shared_server(kind()).address();
    options_.server.connect_limit = std::chrono::seconds(30);
    target_.reset();
  }

  // As release 0.5.0 did, which had no optional columns.
  void create(const std::string& keys) {
    configure(keys);
    query(sql_schema(dialect(), {with_optional_columns(table(), {})}));
  }

  void create_with_optional_columns(const std::string& keys) {
    configure(keys);
    query(sql_schema(dialect(), options_.tables));
  }

  // The user has the table's name.
  void connect_as_new_user() {
    query(fmt::format("CREATE USER {{0}} {} '{}'", is("Postgres") ? "PASSWORD" : "IDENTIFIED BY",
                      DatabaseServer::kPassword));
    options_.server.user = table().name;
    target_.reset();
  }

  std::string query(const std::string& pattern) {
    const std::string statement = fmt::format(fmt::runtime(pattern), table().name);
    return is("Oracle") ? H2Server::shared().query(statement) : shared_server(kind()).query(statement);
  }

  OpenSql opener() const {
    return is("Oracle") ? open_odbc(options_.server, H2Server::options())
                        : opener_for(kind(), options_.server, uses_odbc());
  }

  Kinds send(const std::vector<DueRecord>& records) {
    if (!target_) target_ = std::make_unique<SqlTarget>(dialect(), options_, opener());
    return deliver(*target_, records).kinds();
  }

  SqlTable& table() { return options_.tables.at(0); }

  const std::vector<std::string> modes_{"mode = 'inbox'\n", "mode = 'insert_ignore'\n"};
  SqlTargetOptions options_;
  std::unique_ptr<SqlTarget> target_;
};
using SqlEffectsWithUsers = SqlEffects;
using PostgresEffects = SqlEffects;
using MariadbEffects = SqlEffects;

std::string driver_name(const testing::TestParamInfo<std::string>& chosen) {
  return chosen.param;
}
INSTANTIATE_TEST_SUITE_P(Drivers, SqlEffects,
                         testing::Values("Postgres", "PostgresOdbc", "Mariadb", "MariadbOdbc", "Oracle"), driver_name);
INSTANTIATE_TEST_SUITE_P(Drivers, SqlEffectsWithUsers,
                         testing::Values("Postgres", "PostgresOdbc", "Mariadb", "MariadbOdbc"), driver_name);
INSTANTIATE_TEST_SUITE_P(Drivers, PostgresEffects, testing::Values("Postgres", "PostgresOdbc"), driver_name);
INSTANTIATE_TEST_SUITE_P(Drivers, MariadbEffects, testing::Values("Mariadb", "MariadbOdbc"), driver_name);

TEST_P(SqlEffects, RepeatUnderAnExclusiveKey_IsHarmlessAfterAnUpdate) {
  const std::vector records{keyed_record("gen:till1:01", kOpenSale), keyed_record("seq:till1:S:1:1", kOpenSale),
                            keyed_record("hash:" + std::string(300, 'a'), kOpenSale),
                            keyed_record("req:till1:drop::/f:a-b#1", kOpenSale, "f", {{"Holdfast-Modified", "x"}})};
  for (const std::string more : {"", "effect_key = ['site', 'key']", "rows = '.'"}) {
    create("mode = 'insert_ignore'\ncolumns = { state = 'field:state' }\n" + more);
    ASSERT_EQ(send(records), Kinds(4, delivered));
    query("UPDATE {0} SET state = 'closed'");
    EXPECT_EQ(send(records), Kinds(4, duplicate)) << more;
    EXPECT_EQ(query("SELECT DISTINCT state FROM {0}"), "closed\n");
  }
}

TEST_P(SqlEffects, IdThatAProducerReuses_ProvesNothing) {
  create("mode = 'insert_ignore'\ncolumns = { state = 'field:state', rec = 'key' }");
  for (const char* key : {"msg:1", "msg:till1:1", "field:id:number:1", "req:till1:in::/sale:1"}) {
    ASSERT_EQ(send({keyed_record(key, kOpenSale)}), Kinds{delivered});
    EXPECT_EQ(send({keyed_record(key, kVoidSale), keyed_record(key, kOpenSale)}), (Kinds{rejected, duplicate})) << key;
  }
}

TEST_P(SqlEffects, StoredKeyOrPayload_ProvesARepeatUnderABusinessKey) {
  for (const char* source : {"key", "payload", "payload:text"}) {
    create(fmt::format("{}{}columns = {{ state = 'field:state', proof = '{}' }}\nmay_differ = ['proof']", modes_[1],
                       kSaleKey, source));
    ASSERT_EQ(send({keyed_record("gen:a:1", kOpenSale)}), Kinds{delivered});
    query("UPDATE {0} SET state = 'closed'");
    EXPECT_EQ(send({keyed_record("gen:a:1", kOpenSale), keyed_record("gen:a:2", kVoidSale)}),
              (Kinds{duplicate, rejected}))
        << source;
  }
}

TEST_P(SqlEffects, InboxWithoutADigest_ProvesARepeatByItsExclusiveKey) {
  create(std::string(kSaleKey) + "columns = { state = 'field:state' }");
  query("ALTER TABLE {0}_inbox DROP COLUMN content_digest");
  ASSERT_EQ(send({keyed_record("gen:a:1", kOpenSale), keyed_record("msg:1", kOpenSale)}),
            (Kinds{delivered, duplicate}));
  query("UPDATE {0} SET state = 'closed'");
  EXPECT_EQ(send({keyed_record("gen:a:1", kOpenSale), keyed_record("msg:1", kVoidSale)}), (Kinds{duplicate, rejected}));
  query("DELETE FROM {0}");
  EXPECT_EQ(send({keyed_record("gen:a:1", kOpenSale), keyed_record("msg:1", kOpenSale)}), Kinds(2, duplicate));
  EXPECT_EQ(query("SELECT count(*) FROM {0}"), "0\n");
}

TEST_P(SqlEffects, SaleThatDiffersInAnyMappedValue_IsKept) {
  constexpr const char* kSmall = R"({"id":1,"d":5,"cents":500})";
  for (const std::string& mode : modes_) {
    create(mode + kSaleKey + "columns = { d = 'field:d', body = 'payload', shop = '{2}', unit = 'header:Unit' }");
    ASSERT_EQ(send({keyed_record("gen:a:1", kSmall)}), Kinds{delivered});
    EXPECT_EQ(
        send({keyed_record("gen:a:2", R"({"id":1,"d":5,"cents":9900})"), keyed_record("gen:a:3", kSmall, "sale.b"),
              keyed_record("gen:a:4", kSmall, "sale.a", {{"Unit", "CHF"}}), keyed_record("gen:a:5", kSmall)}),
        (Kinds{rejected, rejected, rejected, duplicate}))
        << mode;
  }
}

TEST_P(SqlEffects, TwoMessagesAboutOneRefund_MayDifferInTheirDeliveryAndCopy) {
  DueRecord second = relayed_from("bank", made_record(2, R"({"by":"bank","cents":5,"id":1})"));
  second.envelope.headers = {{"Nats-Msg-Id", "b"}, {"Holdfast-Client", "bank"}};
  for (const std::string& mode : modes_) {
    create(mode + kSaleKey +
           "columns = { cents = 'field:cents', body = 'payload:text', a = 'key', b = '{site}/{key}', c = 'site', "
           "d = 'timestamp_ns', e = 'header:Nats-Msg-Id', f = 'header:Holdfast-Client' }\nmay_differ = ['body']");
    EXPECT_EQ(send({made_record(1, R"({"id":1,"cents":5})"), second}), (Kinds{delivered, duplicate})) << mode;
    EXPECT_EQ(query("SELECT cents FROM {0}"), "5\n");
  }
}

TEST_P(PostgresEffects, RowThatAPolicyHides_ProvesOnlyAnExclusiveKey) {
  for (const std::string& keys : {modes_[0] + kSaleKey, modes_[1] + kSaleKey, modes_[1]}) {
    create(keys + "columns = { site = 'site', state = 'field:state' }");
    const DueRecord first = keyed_record("gen:a:1", kOpenSale), other = keyed_record("gen:a:2", kVoidSale);
    ASSERT_EQ(send({first}), Kinds{delivered});
    connect_as_new_user();
    query(
        "UPDATE {0} SET site = 'till2'; GRANT INSERT, SELECT ON ALL TABLES IN SCHEMA public TO {0};"
        "ALTER TABLE {0} ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON {0} USING (site = 'till1')");
    const bool is_repeat = keys == modes_[1];
    for (int attempt = 0; attempt < 2; ++attempt)
      EXPECT_EQ(send({is_repeat ? first : other}), Kinds{is_repeat ? duplicate : rejected}) << keys;
  }
}

TEST_P(SqlEffectsWithUsers, ColumnThatTheUserCannotRead_BlocksNoOtherRecord) {
  for (const bool is_copy : {true, false}) {
    create(modes_[1] + kSaleKey + "columns = { state = 'field:state', body = 'payload', rec = 'key' }\n" +
           (is_copy ? "may_differ = ['body']" : ""));
    connect_as_new_user();
    query("GRANT INSERT, SELECT (effect_key, state) ON {0} TO {0}");
    EXPECT_EQ(send({made_record(1, kOpenSale), made_record(2, kOpenSale), made_record(3, R"({"id":2})")}),
              (Kinds{delivered, duplicate, delivered}));
  }
}

TEST_P(MariadbEffects, ValueThatTheServerRespells_IsStillEqual) {
  const bool is_mariadb = shared_server(kind()).query("SELECT version() LIKE '%MariaDB%'") == "1\n";
  for (const auto& [type, value, other] :
       {std::tuple<std::string, const char*, const char*>("SET('a','b')", "b,A,b", "b"),
        {"INET6", "2001:0DB8:0:0:0:0:0:1", "2001:db8::2"},
        {"UUID", "123E4567E89B12D3A456426614174000", "123E4567E89B12D3A456426614174001"}}) {
    if (!is_mariadb && !type.starts_with("SET")) continue;
    create(fmt::format("{}columns = {{ v = 'payload:text' }}\ntypes = {{ v = \"{}\" }}", modes_[1], type));
    EXPECT_EQ(send({made_record(1, value), made_record(1, value), made_record(1, other)}),
              (Kinds{delivered, duplicate, rejected}))
        << type;
  }
}

constexpr const char* kWithCopies =
    "columns = { id = 'field:id', amount = 'field:amount' }\n"
    "optional_columns = { payload = 'payload:text', record_key = 'key' }\n";

TEST_P(SqlEffects, OptionalColumns_KeepARenamedField_InEveryMode) {
  for (const std::string mode :
       {"'inbox'", "'upsert'", "'insert_ignore'", "'insert'", "'append'\nallow_duplicates = true"}) {
    create_with_optional_columns(kWithCopies + ("mode = " + mode));
    EXPECT_EQ(send({made_record(1, R"({"id":1,"total":5})")}), Kinds{delivered}) << mode;
    EXPECT_EQ(send({made_record(2, std::string(R"({"id":2})") + '\0'), made_record(3, "text"),
                    made_record(4, R"({"other":1})")}),
              (Kinds{delivered, rejected, rejected}));
    EXPECT_EQ(query("SELECT record_key, amount, payload FROM {0} ORDER BY 1"),
              "msg:1|NULL|{\"id\":1,\"total\":5}\nmsg:2|NULL|{\"id\":2}\n");
  }
}

TEST_P(SqlEffects, PayloadThatFillsNoColumn_AdvisesAPayloadColumnOnlyIfThereIsNone) {
  for (const bool has_copy : {true, false}) {
    create_with_optional_columns(has_copy ? kWithCopies : "columns = { id = 'field:id' }");
    ASSERT_EQ(send({made_record(1, kOpenSale)}), Kinds{delivered});
    const Outcome refusal = deliver(*target_, {made_record(2, R"({"other":1})")}).outcomes.at(0).value_or(Outcome());
    EXPECT_NE(refusal.words.find(has_copy ? "from `optional_columns` to `columns`" : R"(add a "payload" column)"),
              std::string::npos)
        << refusal.words;
  }
}

TEST_P(SqlEffects, OptionalColumns_MayBeAbsentOrUnfit) {
  for (const std::string type : {"", "integer", "varchar(5)", "varchar(5) DEFAULT 'own' NOT NULL",
                                 "varchar(200) GENERATED ALWAYS AS (amount) STORED"}) {
    if (is("Oracle") && type.find(' ') != std::string::npos) continue;  // its catalog query does not show these
    create(kWithCopies);
    if (!type.empty()) query("ALTER TABLE {0} ADD payload " + type);
    EXPECT_EQ(send({made_record(1, R"({"id":1,"amount":5})")}), Kinds{delivered}) << type;
    EXPECT_EQ(query("SELECT amount FROM {0}"), "5\n");
  }
}

TEST_P(SqlEffectsWithUsers, OptionalColumns_NeedNoGrant) {
  create_with_optional_columns(modes_[1] + kWithCopies);
  connect_as_new_user();
  query("GRANT SELECT, INSERT (effect_key, id, amount) ON {0} TO {0}");
  EXPECT_EQ(send({made_record(1, kOpenSale), made_record(1, kOpenSale)}), (Kinds{delivered, duplicate}));
  EXPECT_EQ(query("SELECT id, payload FROM {0}"), "1|NULL\n");
}

TEST_P(SqlEffects, OptionalPayload_IsNotCompared_AndIsInOneRowOfARecord) {
  create_with_optional_columns(std::string(kSaleKey) + kWithCopies + "rows = '.'\nrarely_filled = ['amount']");
  EXPECT_EQ(send({made_record(1, kOpenSale), made_record(2, kVoidSale)}), (Kinds{delivered, duplicate}));
  EXPECT_EQ(query("SELECT count(*), count(record_key), count(payload) FROM {0}"), "2|2|1\n");
}

constexpr const char* kWithOthers = "optional_columns = { rest = 'other_fields' }\n";

TEST_P(SqlEffects, OtherFields_HaveWhatNoColumnHolds) {
  create_with_optional_columns(kWithOthers + std::string(R"(
columns = { id = 'field:id', t = 'field:m.t', s = 'field:s.1', n = 'field:n', j = ['field:d', 'field:h'] }
types = { n = 'numeric(9,0)' }
allow_rounding = ['n'])"));
  const std::vector<std::pair<std::string, std::string>> cases{
      {R"("m":{"t":1},"n":2.0,"d":"a","h":"b")", "NULL"},
      {R"("m":{"t":null},"new":{"a": [1, 2.50]},"none":null)", R"({"new":{"a": [1, 2.50]},"none":null})"},
      {R"("m":{"u":"C","t":1},"s":[7,8,9])", R"({"m":{"u":"C"},"s":{"0":7,"2":9}})"},
      {R"("m.t":1,"x":1,"x":2)", R"({"x":1,"x":2})"},
      {R"("m":5,"d":"a")", R"({"m":5,"d":"a"})"},
      {R"("n":2.5)", R"({"n":2.5})"},
      {R"("n":"007")", R"({"n":"007"})"},
      {R"("n":Infinity,"x":-inf)", R"({"n":"Infinity","x":"-Infinity"})"}};
  std::vector<DueRecord> records;
  std::string expected;
  for (const auto& [fields, rest] : cases) {
    records.push_back(made_record(records.size() + 1, fmt::format(R"({{"id":{},{}}})", records.size(), fields)));
    expected += rest + '\n';
  }
  EXPECT_EQ(send(records), Kinds(records.size(), delivered));
  EXPECT_EQ(query("SELECT rest FROM {0} ORDER BY id"), expected);
  EXPECT_EQ(send({made_record(20, "text"), made_record(21, R"({"x":1})")}), Kinds(2, rejected));
}

TEST_P(SqlEffects, OtherFields_HaveTheDigitsThatAColumnDrops) {
  if (is("Oracle")) GTEST_SKIP() << "not applicable: the types have other names";
  create_with_optional_columns(
      fmt::format("{}columns = {{ id = 'field:id', f = 'field:f', d = 'field:d', at = 'field:at' }}\n"
                  "types = {{ f = '{}', d = 'double precision', at = '{}' }}",
                  kWithOthers, is("Postgres") ? "real" : "float", is("Postgres") ? "timestamptz(3)" : "datetime(3)"));
  const std::string lossy = R"("f":1.23456789,"d":0.12345678901234567891,"at":"2026-01-02T03:04:05.1234Z"})";
  EXPECT_EQ(send({made_record(1, R"({"id":1,"f":21.3,"d":21.299999237060547,"at":"2026-01-02T03:04:05.1230+01:00"})"),
                  made_record(2, R"({"id":2,)" + lossy)}),
            Kinds(2, delivered));
  EXPECT_EQ(query("SELECT rest FROM {0} ORDER BY id"), "NULL\n{" + lossy + '\n');
}

TEST_P(SqlEffects, OtherFields_InColumns_KeepAnyPayload) {
  create_with_optional_columns("columns = { id = 'spool_sequence', a = 'field:a', rest = 'other_fields' }");
  EXPECT_EQ(send({made_record(1, "on"), made_record(2, "21.5"), made_record(3, "[1]"), made_record(4, "\xff"),
                  made_record(5, "{}"), made_record(6, ""), made_record(7, R"({"b":1})")}),
            Kinds(7, delivered));
  EXPECT_EQ(query("SELECT rest FROM {0} ORDER BY id"), R"({"payload":"on"}
{"payload":21.5}
{"payload":[1]}
{"payload_base64":"/w=="}
NULL
NULL
{"b":1}
)");
}

TEST_P(SqlEffects, OtherFields_OfElements_AreInTheirOwnRows) {
  const std::string keys = kWithOthers + std::string("columns = { v = 'item:v', g = 'field:g' }\nrows = ");
  create_with_optional_columns(keys + "'r'");
  EXPECT_EQ(send({made_record(1, R"({"g":1,"r":[{"v":1,"x":1},{"v":2},{"v":3,"x":3}],"x":0})"),
                  made_record(2, R"({"g":1,"r":{"left":{"v":4}}})")}),
            Kinds(2, delivered));
  EXPECT_EQ(query("SELECT rest FROM {0} ORDER BY v"), R"({"x":0,"r":{"x":1}}
NULL
{"r":{"x":3}}
{"r":{"left":{}}}
)");
  create_with_optional_columns(keys + "'.'");
  EXPECT_EQ(send({made_record(1, R"([{"v":1},{"v":2,"x":2}])")}), Kinds{delivered});
  EXPECT_EQ(query("SELECT rest FROM {0} ORDER BY v"), "NULL\n{\"x\":2}\n");
}

TEST_P(SqlEffects, OtherFields_ProveNoRepeat_AndAreComparedOnlyInColumns) {
  const auto sale = [](std::uint64_t number, const char* state, int till) {
    return made_record(number, fmt::format(R"({{"id":1,"state":"{}","till":{}}})", state, till));
  };
  create_with_optional_columns(std::string(kSaleKey) + kWithOthers + "columns = { state = 'field:state' }");
  EXPECT_EQ(send({sale(1, "open", 1), sale(2, "void", 1), sale(3, "open", 2)}),
            (Kinds{delivered, rejected, duplicate}));
  create_with_optional_columns(std::string(kSaleKey) + "columns = { state = 'field:state', rest = 'other_fields' }");
  EXPECT_EQ(send({sale(1, "open", 1), sale(2, "open", 1), sale(3, "open", 2)}),
            (Kinds{delivered, duplicate, rejected}));
}

TEST_P(SqlEffects, OtherFields_ThatDoNotFit_RejectTheRecord_AndJsonbKeepsRepeatedKeys) {
  if (!is("Postgres")) GTEST_SKIP() << "not applicable: the statements are PostgreSQL's";
  const std::string keys = kWithOthers + std::string("columns = { id = 'field:id' }");
  create_with_optional_columns(keys);
  query("ALTER TABLE {0} ALTER rest TYPE varchar(8)");
  EXPECT_EQ(send({made_record(1, R"({"id":1,"remark":"long"})")}), Kinds{rejected});
  create_with_optional_columns(keys);
  query("ALTER TABLE {0} ALTER rest TYPE jsonb USING NULL");
  EXPECT_EQ(send({made_record(1, R"({"id":1,"x":1})"), made_record(2, R"({"id":2,"x":1,"x":2})")}),
            Kinds(2, delivered));
  EXPECT_EQ(query("SELECT rest ->> 'x', rest ->> 'payload' FROM {0} ORDER BY id"), "1|NULL\nNULL|{\"x\":1,\"x\":2}\n");
}

TEST_P(SqlEffects, OptionalKey_LetsCertificationRemoveItsRows) {
  create_with_optional_columns(kWithCopies);
  const DueRecord record = made_record(1, kOpenSale);
  ASSERT_EQ(send({record, made_record(2, kOpenSale)}), Kinds(2, delivered));
  const std::vector<Delivery> sent{{&record, record.key}};
  EXPECT_TRUE(make_sql_readback(dialect(), options_, opener())->remove(sent).ok());
  EXPECT_EQ(query("SELECT record_key FROM {0}"), "msg:2\n");
}

TEST_P(SqlEffects, PrintedTable_ProvesARepeatUnderAnyKey) {
  const std::vector records{keyed_record("gen:a:1", R"({"id":2,"state":"open"})"), keyed_record("msg:1", kOpenSale)};
  for (const std::string& keys : {modes_[0] + kSaleKey, modes_[1] + kSaleKey, modes_[1], modes_[1] + "rows = '.'\n"}) {
    create_with_optional_columns(keys + "columns = { state = 'field:state', shop = '{2}' }");
    ASSERT_EQ(send(records), Kinds(2, delivered)) << keys;
    query("UPDATE {0} SET state = 'closed', shop = 'moved'");
    EXPECT_EQ(send(records), Kinds(2, duplicate)) << keys;
    EXPECT_EQ(send({keyed_record("msg:1", kVoidSale), keyed_record("msg:1", kOpenSale, "sale.b")}), Kinds(2, rejected));
  }
}

TEST_P(SqlEffects, Digest_NeitherSeparatesEqualSalesNorHidesAHeader) {
  create_with_optional_columns(modes_[1] + kSaleKey + "columns = { id = 'field:id', unit = 'header:Unit' }");
  EXPECT_EQ(send({keyed_record("msg:1", kOpenSale), keyed_record("msg:2", kVoidSale),
                  keyed_record("msg:3", kOpenSale, "sale.a", {{"Unit", "CHF"}})}),
            (Kinds{delivered, duplicate, rejected}));
}

TEST_P(SqlEffects, NumberThatIsNotFinite_AffectsOnlyItsColumn) {
  for (const std::string key : {"", kSaleKey, "effect_key = ['site', 'field:id']\n"}) {
    create(key +
           "columns = { pf = 'field:pf', note = 'field:note', v = 'field:v' }\ntypes = { pf = 'integer' }\n"
           "allow_rounding = ['pf']");
    std::vector<DueRecord> records;
    for (const char* word : {"NaN", "-nan", "Infinity", "-Infinity", "+Inf", "nano", "1inf", "--inf"}) {
      const std::size_t id = records.size();
      records.push_back(
          made_record(id, fmt::format(R"({{"note":"\"NaN","x":"\\","pf": {},"v":-2.50,"id":{}}})", word, id)));
    }
    EXPECT_EQ(send(records),
              (Kinds{delivered, delivered, delivered, delivered, delivered, rejected, rejected, rejected}));
    EXPECT_EQ(query("SELECT DISTINCT pf, note, v FROM {0}"), "NULL|\"NaN|-2.50\n");
  }
}

TEST_P(SqlEffects, Infinity_IsStoredWhereItFits_AndIsNullWhereRoundingIsAllowed) {
  for (const std::string& mode : modes_) {
    create(mode + kSaleKey +
           "columns = { id = 'field:id', f = 'field:v', r = 'field:v', t = 'field:v', n = 'field:v', q = 'field:v' }\n"
           "types = { f = 'double precision', r = 'real', n = 'numeric(6,2)', q = 'integer' }\n"
           "allow_rounding = ['f', 'r', 'n', 'q']");
    ASSERT_EQ(send({made_record(1, R"({"id":1,"v":NaN})")}), Kinds{delivered});
    constexpr const char* kHigh = R"({"id":2,"v":inf})";
    EXPECT_EQ(send({made_record(2, kHigh), made_record(3, R"({"id":3,"v":-Infinity})"), made_record(4, kHigh),
                    made_record(5, R"({"id":2,"v":-inf})"), made_record(6, R"({"id":Infinity,"v":1})"),
                    made_record(7, R"({"id":4,inf:1})")}),
              (Kinds{delivered, delivered, duplicate, rejected, rejected, rejected}));
    EXPECT_EQ(query("SELECT t, n, q FROM {0} ORDER BY id"),
              "NULL|NULL|NULL\nInfinity|NULL|NULL\n-Infinity|NULL|NULL\n");
    EXPECT_EQ(query("SELECT f, r FROM {0} WHERE f IS NOT NULL OR r IS NOT NULL ORDER BY id"),
              is("Postgres") ? "Infinity|Infinity\n-Infinity|-Infinity\n" : "");
  }
}

TEST_P(SqlEffects, Infinity_ThatItsColumnCannotHold_IsRejected_UnlessThatMayRound) {
  for (const std::string type : {"integer", "double precision"}) {
    const std::string keys = "columns = { v = 'field:v' }\ntypes = { v = '" + type + "' }\n";
    create(keys + "allow_rounding = ['v']");
    EXPECT_EQ(send({made_record(1, R"({"v":Infinity})")}), Kinds{delivered});
    for (const char* more : {"", "allow_rounding = ['v']\nrequired = ['v']"}) {
      create(keys + more);
      EXPECT_EQ(send({made_record(1, R"({"v":Infinity})")}),
                Kinds{is("Postgres") && type != "integer" ? delivered : rejected});
    }
  }
}

TEST_P(PostgresEffects, Infinity_FitsArraysAndJson_ButIsNoVersion) {
  create(std::string(kSaleKey) +
         "mode = 'upsert'\nversion_column = 'v'\nallow_rounding = ['v']\n"
         "columns = { a = 'field:a', j = 'payload', n = 'field:v', v = 'field:v' }\n"
         "types = { a = 'real[]', j = 'json', n = 'numeric', v = 'real' }");
  EXPECT_EQ(send({made_record(1, R"({"id":1,"a":[1,-inf,nan,inf],"v":inf})")}), Kinds{delivered});
  EXPECT_EQ(query("SELECT a, j -> 'v', n, v FROM {0}"), "{1,-Infinity,NULL,Infinity}|\"Infinity\"|Infinity|NULL\n");
}

TEST_P(PostgresEffects, Infinity_InAnArrayThatCannotHoldIt_IsANullElement_OnlyWithRounding) {
  const std::string keys =
      "columns = { i = 'field:v', n = 'field:v', r = 'field:v', j = 'field:v', t = 'field:t' }\n"
      "types = { i = 'integer[]', n = 'numeric(8,2)[]', r = 'real[]', j = 'jsonb[]', t = 'text[]' }\n";
  const DueRecord finite = made_record(1, R"({"v":[2,NaN]})");
  const DueRecord infinite = made_record(2, R"({"v":[1,Infinity,-inf],"t":[inf]})");
  create(keys + "allow_rounding = ['i', 'n']");
  EXPECT_EQ(send({finite, infinite}), Kinds(2, delivered));
  EXPECT_EQ(query("SELECT i, n, r, j[2], t FROM {0} WHERE i[1] = 1"),
            "{1,NULL,NULL}|{1.00,NULL,NULL}|{1,Infinity,-Infinity}|\"Infinity\"|{Infinity}\n");
  create(keys);
  EXPECT_EQ(send({finite, infinite}), (Kinds{delivered, rejected}));
}

TEST_P(SqlEffects, Infinity_InARepeat_EqualsAStoredNull_ButNoNumber) {
  for (const std::string& mode : modes_) {
    create(mode + kSaleKey +
           "columns = { f = 'field:f', t = 'field:t' }\ntypes = { f = 'real' }\nallow_rounding = ['f']");
    ASSERT_EQ(send({made_record(1, R"({"id":1,"f":null,"t":null})"), made_record(2, R"({"id":2,"f":1,"t":null})")}),
              Kinds(2, delivered));
    EXPECT_EQ(send({made_record(3, R"({"id":1,"f":Infinity,"t":-inf})"), made_record(4, R"({"id":2,"f":Infinity})"),
                    made_record(5, R"({"id":1,"f":1,"t":inf})"), made_record(6, R"({"id":1,"t":"Infinity"})")}),
              (Kinds{duplicate, rejected, rejected, rejected}));
  }
}

TEST_P(PostgresEffects, Infinity_InARepeat_EqualsANullInAnArrayOrJson) {
  constexpr const char* kInfinite = R"({"id":2,"a":[1,inf],"v":inf})";
  for (const std::string& mode : modes_) {
    create(mode + kSaleKey +
           "columns = { a = 'field:a', j = 'field:a', v = 'field:v' }\n"
           "types = { a = 'real[]', j = 'jsonb', v = 'jsonb' }");
    ASSERT_EQ(send({made_record(1, R"({"id":1,"a":[1,null],"v":null})"), made_record(2, kInfinite)}),
              Kinds(2, delivered));
    EXPECT_EQ(
        send({made_record(3, R"({"id":1,"a":[1,inf],"v":inf})"), made_record(4, kInfinite),
              made_record(5, R"({"id":1,"a":[2,inf],"v":inf})"), made_record(6, R"({"id":2,"a":[1,-inf],"v":inf})")}),
        (Kinds{duplicate, duplicate, rejected, rejected}));
  }
}

TEST_P(PostgresEffects, Infinity_ThatTheServerRejects_BecomesNull_OnlyWithRounding) {
  const DueRecord high = made_record(3, R"([{"id":3,"v":Infinity}])");
  for (const std::string& mode : {modes_[0], modes_[1], std::string("mode = 'append'\nallow_duplicates = true\n")}) {
    for (const std::string columns : {"columns = { id = 'field:0.id', v = 'field:0.v' }",
                                      "rows = '.'\ncolumns = { id = 'item:id', v = 'item:v' }"}) {
      const std::string keys = mode + columns + "\ntypes = { id = 'integer', v = 'real' }\n";
      create(keys + "allow_rounding = ['v']");
      query("ALTER TABLE {0} ADD CHECK (v < 1000 AND id > 0)");
      EXPECT_EQ(send({made_record(1, R"([{"id":0,"v":inf}])"), made_record(2, R"([{"id":2,"v":1000}])")}),
                Kinds(2, rejected));
      EXPECT_EQ(send({high, made_record(4, R"([{"id":4,"v":-inf}])")}), Kinds(2, delivered));
      EXPECT_EQ(query("SELECT id, v FROM {0} ORDER BY id"), "3|NULL\n4|-Infinity\n");
      if (mode == modes_[0] || mode == modes_[1]) {
        EXPECT_EQ(send({high}), Kinds{duplicate});
      }
      create(keys);
      query("ALTER TABLE {0} ADD CHECK (v < 1000)");
      EXPECT_EQ(send({high}), Kinds{rejected});
    }
  }
}

TEST_P(SqlEffects, NumberThatIsNotFinite_StaysInThePayloadAndItsDigest) {
  create("rows = '.'\ncolumns = { k = 'item_key', v = 'item', body = 'payload:text' }");
  EXPECT_EQ(send({made_record(1, "[NaN,7]"), made_record(1, "[null,7]"), made_record(2, "NaN")}),
            (Kinds{delivered, rejected, rejected}));
  EXPECT_EQ(query("SELECT v, body FROM {0} ORDER BY k"), "NULL|[NaN,7]\n7|[NaN,7]\n");
}

TEST_P(SqlEffects, NumberThatIsNotFinite_ChangesNoReleasedEffectKey) {
  create("effect_key = { payload_field = '_nats_sinks.size_bytes' }\ncolumns = { v = 'field:payload' }");
  EXPECT_EQ(send({made_record(1, "[NaN]")}), Kinds{delivered});
  EXPECT_EQ(query("SELECT effect_key, v FROM {0}"), "field:_nats_sinks.size_bytes:number:5|[NaN]\n");
}

TEST_P(SqlEffectsWithUsers, NumberThatIsNotFinite_IsNullInAJsonColumn_AndIsNoRequiredValue) {
  create("columns = { v = 'field:0', body = 'payload' }\ntypes = { body = 'json' }\nrequired = ['v']");
  EXPECT_EQ(send({made_record(1, "[7, NaN]"), made_record(2, "[NaN, 7]")}), (Kinds{delivered, rejected}));
  EXPECT_EQ(query("SELECT v, body FROM {0}"), "7|[7, null]\n");
}

TEST_P(SqlEffectsWithUsers, SchemaOfASecondProject_KeepsTheInbox) {
  create(kWithCopies);
  ASSERT_EQ(send({made_record(1, kOpenSale)}), Kinds{delivered});
  const std::string inbox = table().inbox;
  configure(kWithCopies);
  table().inbox = inbox;
  query(sql_schema(dialect(), options_.tables, true));
  EXPECT_EQ(send({made_record(2, kOpenSale)}), Kinds{delivered});
  EXPECT_EQ(query("SELECT count(*) FROM " + inbox), "2\n");
}

TEST_P(SqlEffectsWithUsers, PayloadInAJsonColumn_DoesNotEquateTwoSpellingsOfAnId) {
  create(modes_[1] + kSaleKey + "columns = { id = 'field:id', body = 'payload' }\ntypes = { body = 'json' }");
  EXPECT_EQ(send({made_record(1, R"({"id":1.1})"), made_record(2, R"({"id":1.10})"), made_record(3, R"({"id": 1.1})")}),
            (Kinds{delivered, rejected, duplicate}));
}

TEST_P(MariadbEffects, OptionalPayload_ThatExceedsAStatement_IsNull) {
  create_with_optional_columns(kWithCopies);
  const std::string image((*opener()({}))->max_statement(), 'x');
  EXPECT_EQ(send({made_record(1, R"({"id":1,"image":")" + image + "\"}")}), Kinds{delivered});
  EXPECT_EQ(query("SELECT id, record_key, payload FROM {0}"), "1|msg:1|NULL\n");
}

constexpr const char* kPayloadCopy = "optional_columns = { payload = 'payload' }\n";

TEST_P(SqlEffects, SecondSale_WhoseAmountHasAnotherName_IsKept) {
  const DueRecord first = made_record(1, R"({"id":1,"d":"mo","sum":{"total":500}})");
  const DueRecord second = made_record(2, R"({"id":1,"d":"mo","sum":{"total":9900}})");
  const std::string columns = std::string(kSaleKey) + "columns = { d = 'field:d', amount = 'field:sum.amount' }\n";
  for (const std::string& mode : modes_) {
    create_with_optional_columns(mode + columns + kPayloadCopy);
    EXPECT_EQ(send({first, second}), (Kinds{delivered, rejected})) << mode;
    EXPECT_EQ(send({second, first}), (Kinds{rejected, duplicate})) << mode;
    EXPECT_EQ(send({made_record(3, R"({"by":"bank","id":1,"d":"mo","sum":{"total":500.0}})")}), Kinds{duplicate});
    create(mode + columns + "required = ['amount']");
    EXPECT_EQ(send({first, second}), Kinds(2, rejected)) << mode;
  }
}

TEST_P(SqlEffects, SecondSale_WhoseAmountHasAnotherName_IsKeptWithoutAPayloadColumn) {
  const DueRecord first = made_record(1, R"({"id":1,"d":"mo","total":500})");
  const DueRecord second = made_record(2, R"({"id":1,"d":"mo","total":9900})");
  const std::string columns = std::string(kSaleKey) + "columns = { d = 'field:d', amount = 'field:amount' }\n";
  for (const std::string& mode : modes_) {
    create_with_optional_columns(mode + columns);
    EXPECT_EQ(send({first, second}), (Kinds{delivered, rejected})) << mode;
    EXPECT_EQ(send({second, first}), (Kinds{rejected, duplicate})) << mode;
    create(mode + columns + kPayloadCopy);
    EXPECT_EQ(send({first, second}), (Kinds{delivered, rejected})) << mode;
    // Only an inbox can still prove a repeat.
    EXPECT_EQ(send({first}), Kinds{mode == modes_[0] ? duplicate : rejected}) << mode;
    create(mode + columns + "rarely_filled = ['amount']");
    EXPECT_EQ(send({first, second}), (Kinds{delivered, duplicate})) << mode;
  }
}

TEST_P(SqlEffects, SecondSale_AfterATextFieldWasRenamed_IsKeptByAPayloadOrADigest) {
  const DueRecord second = made_record(3, R"({"id":2,"n":1,"article":"c"})");
  for (const std::string& keys : {modes_[0] + kPayloadCopy, modes_[1]}) {
    create_with_optional_columns(keys + kSaleKey + "columns = { n = 'field:n', sku = 'field:sku' }");
    EXPECT_EQ(send({made_record(1, R"({"id":1,"n":1,"sku":"a"})"), made_record(2, R"({"id":2,"n":1,"article":"b"})"),
                    second, made_record(4, R"({"id":2,"n":1,"article":"b"})")}),
              (Kinds{delivered, delivered, rejected, duplicate}))
        << keys;
    EXPECT_EQ(send({second}), Kinds{rejected}) << keys;
  }
}

TEST_P(SqlEffects, SecondSale_InARenamedElement_IsKept) {
  create_with_optional_columns(std::string(kSaleKey) + kPayloadCopy +
                               "rows = 'r'\ncolumns = { id = 'field:id', amount = 'item:amount' }");
  constexpr const char* kSale = R"({"id":1,"r":[{"total":1},{"total":2}]})";
  EXPECT_EQ(
      send({made_record(1, kSale), made_record(2, kSale), made_record(3, R"({"id":1,"r":[{"total":1},{"total":3}]})")}),
      (Kinds{delivered, duplicate, rejected}));
}

TEST_P(SqlEffects, SecondSale_WithAnEqualQuantity_IsKeptIfItsPayloadDiffers) {
  create_with_optional_columns(modes_[0] + kSaleKey + kPayloadCopy +
                               "columns = { n = 'field:n', amount = 'field:amount' }");
  EXPECT_EQ(
      send({made_record(1, R"({"id":1,"n":1,"total":"5.00"})"), made_record(2, R"({"id":1,"n":1,"total":"99.00"})")}),
      (Kinds{delivered, rejected}));
}

TEST_P(SqlEffects, TrueRepeat_WithAMissingFieldAndAnUnmappedNumber_IsAHarmlessDuplicate) {
  for (const char* event : {R"({"id":2,"state":"open","battery":87})", R"({"id":2,"battery":87})"}) {
    for (const std::string& mode : modes_) {
      for (const bool has_copy : {false, true}) {
        const std::string keys = mode + kSaleKey + (has_copy ? kPayloadCopy : "") +
                                 "columns = { id = 'field:id', state = 'field:state', note = 'field:note' }";
        create_with_optional_columns(keys);
        ASSERT_EQ(send({made_record(1, R"({"id":1,"state":"open","note":"x"})"), made_record(2, event)}),
                  Kinds(2, delivered));
        const Outcome again = deliver(*target_, {made_record(3, event)}).outcomes.at(0).value_or(Outcome());
        EXPECT_TRUE(again.kind == duplicate && again.harmless) << event << mode << has_copy;
      }
    }
  }
}

TEST_P(SqlEffects, RefundWithoutAnOptionalField_HasOneEffect) {
  const std::vector records{made_record(1, R"({"id":1,"cents":7,"note":"x","fee":1,"by":"shop","at":1700000000})"),
                            made_record(2, R"({"id":2,"cents":5,"by":"shop","at":1700000001})"),
                            made_record(3, R"({"id":2,"cents":5,"by":"bank","at":1700000002,"ref":"b"})")};
  for (const std::string& mode : modes_) {
    const std::string keys = mode + kSaleKey + kPayloadCopy +
                             "types = { fee = 'integer' }\n"
                             "columns = { cents = 'field:cents', note = 'field:note', fee = 'field:fee' }";
    for (const bool has_copy : {true, false}) {
      has_copy ? create_with_optional_columns(keys) : create(keys);
      EXPECT_EQ(send(records), (Kinds{delivered, delivered, duplicate})) << mode;
      EXPECT_EQ(send(records), Kinds(3, duplicate)) << mode;
    }
  }
}

TEST_P(SqlEffects, SiteAndTimeOfArrival_ProveARepeatUnderAProducersId) {
  create(modes_[1] + "columns = { state = 'field:state', site = 'site', recorded_at = 'timestamp' }");
  const std::vector<Header> of_file{{"Holdfast-Modified", "x"}};
  DueRecord later = made_record(1, kVoidSale);
  later.envelope.origin.timestamp_ns += 1'000'000;
  ASSERT_EQ(send({made_record(1, kOpenSale), keyed_record("field:2", kOpenSale, "f", of_file)}), Kinds(2, delivered));
  query("UPDATE {0} SET state = 'closed'");
  EXPECT_EQ(send({made_record(1, kOpenSale), later, relayed_from("till2", made_record(1, kVoidSale)),
                  keyed_record("field:2", kVoidSale, "f", of_file)}),
            (Kinds{duplicate, rejected, rejected, rejected}));
}

TEST_P(SqlEffectsWithUsers, GrantOnTheFieldsAlone_StillSuffices) {
  create(std::string(kSaleKey) +
         "columns = { state = 'field:state', body = 'payload', shop = '{2}', unit = 'header:Unit', site = 'site' }");
  connect_as_new_user();
  query("GRANT INSERT, SELECT (effect_key, state) ON {0} TO {0}; GRANT INSERT, SELECT ON {0}_inbox TO {0}");
  EXPECT_EQ(send({made_record(1, kOpenSale), made_record(2, kOpenSale), made_record(3, kVoidSale)}),
            (Kinds{delivered, duplicate, rejected}));
  const DueRecord unverified = made_record(4, R"({"id":1,"state":"open","cents":9900})");
  const Outcome outcome = deliver(*target_, {unverified}).outcomes.at(0).value_or(Outcome());
  EXPECT_TRUE(outcome.kind == duplicate && !outcome.harmless);
  EXPECT_TRUE(std::ranges::any_of(target_->retention().findings(), [](const RetentionFinding& one) {
    return one.text.find("body, shop, unit") != std::string::npos;
  }));
}

constexpr RefillId kPlainRefill = 7, kReplacingRefill = kReplacingIdPrefix | 7;
constexpr const char* kRestores = "refill_restores = true\n";
constexpr const char* kKeyedReadings = "optional_columns = { payload = 'payload:text', record_key = 'key' }\n";

// Each has its number as `id` and `v`, and 99 as `wrong`.
std::vector<DueRecord> numbered_readings(std::uint64_t count, RefillId refill = 0) {
  std::vector<DueRecord> records;
  for (std::uint64_t n = 1; n <= count; ++n)
    records.emplace_back(made_record(n, fmt::format(R"({{"id":{0},"v":{0},"wrong":99,"all":[1,2]}})", n))).refill =
        refill;
  return records;
}

TEST_P(SqlEffects, Copy_RestoresExactlyTheRowsThatTheTableLacks) {
  for (const std::string& keys : std::vector<std::string>{"", std::string(kSaleKey) + kRestores, "rows = 'all'\n",
                                                          "mode = 'append'\nallow_duplicates = true\n"}) {
    SCOPED_TRACE(keys);
    const bool has_items = keys.starts_with("rows"), has_inbox = !keys.starts_with("mode");
    create_with_optional_columns(keys + kKeyedReadings + "columns = { id = 'field:id', v = 'field:v' }");
    query(lookup_index_statement(dialect(), table()));
    ASSERT_EQ(send(numbered_readings(3)), Kinds(3, delivered));
    query("DELETE FROM {0} WHERE id = '2'; UPDATE {0} SET v = '50' WHERE id = '3'");
    if (has_inbox) {
      EXPECT_EQ(send(numbered_readings(3)), Kinds(3, duplicate));  // a resend restores nothing
      query("DELETE FROM {0}_inbox WHERE message_id = 'msg:1'");
    }
    std::vector<DueRecord> copies = numbered_readings(4, kPlainRefill);
    copies.insert(copies.end(), {copies[1], copies[3]});
    const Delivered result = deliver(*target_, copies);
    EXPECT_EQ(result.kinds(), (Kinds{duplicate, delivered, duplicate, delivered, duplicate, duplicate}));
    for (const auto& outcome : result.outcomes) EXPECT_FALSE(outcome.value_or(Outcome()).is_unchecked);
    EXPECT_EQ(query("SELECT DISTINCT v FROM {0} ORDER BY 1"), "1\n2\n4\n50\n");
    query("TRUNCATE TABLE {0}");
    EXPECT_EQ(send(numbered_readings(4, kPlainRefill)), Kinds(4, delivered));
    EXPECT_EQ(send(numbered_readings(4, kPlainRefill)), Kinds(4, duplicate));
    EXPECT_EQ(query("SELECT count(*) FROM {0}"), has_items ? "8\n" : "4\n");
  }
}

TEST_P(SqlEffects, Copy_IsLeftToTheInbox_IfARowWithoutAKeyCouldBeItsOwn) {
  for (const bool has_column : {false, true}) {
    create(std::string(kKeyedReadings) + "columns = { v = 'field:v' }");
    ASSERT_EQ(send(numbered_readings(1)), Kinds{delivered});
    if (has_column) query("ALTER TABLE {0} ADD record_key varchar(200)");
    target_.reset();
    ASSERT_EQ(send(numbered_readings(2, kPlainRefill)), (Kinds{duplicate, delivered}));
    EXPECT_TRUE(deliver(*target_, numbered_readings(1, kPlainRefill)).outcomes.at(0).value_or(Outcome()).is_unchecked);
    EXPECT_EQ(query("SELECT count(*) FROM {0}"), "2\n");
  }
}

TEST_P(SqlEffects, CopyThatNobodyAskedOfTheTable_LeavesClaimsStanding) {
  for (const std::string keys : {"", kSaleKey}) {
    SCOPED_TRACE(keys);
    create_with_optional_columns(keys + kRestores + kKeyedReadings + "columns = { id = 'field:id' }");
    ASSERT_EQ(send(numbered_readings(2)), Kinds(2, delivered));
    query("DELETE FROM {0} WHERE id = '1'; DELETE FROM {0}_inbox WHERE message_id = 'msg:2'");
    const Delivered unasked = deliver(*target_, numbered_readings(3, keeping_claims(kPlainRefill)));
    EXPECT_EQ(unasked.kinds(), (Kinds{duplicate, duplicate, delivered}));
    EXPECT_TRUE(unasked.outcomes.at(0).value_or(Outcome()).is_unchecked);
    EXPECT_EQ(query("SELECT id FROM {0} ORDER BY 1"), "2\n3\n");
    EXPECT_EQ(send(numbered_readings(3, kPlainRefill)), (Kinds{delivered, duplicate, duplicate}));
  }
}

TEST_P(SqlEffects, Copy_RestoresAnEffectOrAConsumedRow_OnlyWithRefillRestores) {
  for (const std::string& keys : {std::string(kSaleKey) + kKeyedReadings, std::string("effect_key = ['site', 'key']\n"),
                                  std::string("refill_restores = false\n") + kKeyedReadings}) {
    SCOPED_TRACE(keys);
    create_with_optional_columns(keys + "columns = { id = 'field:id', v = 'field:v' }");
    EXPECT_NE(describe_standing_claims(options_.tables).find(table().name), std::string::npos);
    ASSERT_EQ(send(numbered_readings(2)), Kinds(2, delivered));
    query("DELETE FROM {0} WHERE id = '1'; UPDATE {0} SET v = '50'");
    const Delivered plain = deliver(*target_, numbered_readings(3, kPlainRefill));
    EXPECT_EQ(plain.kinds(), (Kinds{duplicate, duplicate, delivered}));
    EXPECT_EQ(plain.outcomes.at(0).value_or(Outcome()).is_unchecked, !table().refill_restores.has_value());
    EXPECT_FALSE(plain.outcomes.at(1).value_or(Outcome()).is_unchecked) << "its row is there";
    const Delivered replacing = deliver(*target_, numbered_readings(2, kReplacingRefill));
    EXPECT_EQ(replacing.kinds(), (Kinds{duplicate, delivered}));
    EXPECT_TRUE(replacing.outcomes.at(0).value_or(Outcome()).is_unchecked);
    EXPECT_EQ(query("SELECT v FROM {0} ORDER BY 1"), "2\n3\n");

    table().refill_restores = true;
    target_.reset();
    EXPECT_EQ(describe_standing_claims(options_.tables), "");
    EXPECT_EQ(send(numbered_readings(3, kPlainRefill)), (Kinds{delivered, duplicate, duplicate}));
    EXPECT_EQ(query("SELECT v FROM {0} ORDER BY 1"), "1\n2\n3\n");
  }
}

TEST_P(SqlEffects, ReplacingCopy_DoesNotInsertTheRowsOfAConsumedTableAnew) {
  create_with_optional_columns(std::string(kKeyedReadings) +
                               "rows = 'all'\nrefill_restores = false\ncolumns = { v = 'item' }");
  ASSERT_EQ(send(numbered_readings(1)), Kinds{delivered});
  query("DELETE FROM {0} WHERE v = '1'");
  EXPECT_FALSE(describe_replacement(options_.tables).ok());
  EXPECT_EQ(send(numbered_readings(1, kReplacingRefill)), Kinds{OutcomeKind::hold_lane});
  EXPECT_EQ(query("SELECT v FROM {0}"), "2\n");
}

// The policy counts the searches, and ends each with the server's code for a timeout.
TEST_P(PostgresEffects, CopyWhoseSearchTimesOut_IsLeftToTheInbox_UntilThereIsAnIndex) {
  create_with_optional_columns(std::string(kKeyedReadings) + "columns = { v = 'field:v' }");
  connect_as_new_user();
  query("GRANT ALL ON {0}, {0}_inbox TO {0}");
  ASSERT_EQ(send(numbered_readings(3)), Kinds(3, delivered));
  query(
      "DELETE FROM {0} WHERE v = '1'; DELETE FROM {0}_inbox WHERE message_id = 'msg:3'; DELETE FROM {0} WHERE v = '3';"
      "CREATE SEQUENCE {0}_searches; GRANT ALL ON {0}_searches TO {0};"
      "CREATE FUNCTION {0}_slow() RETURNS boolean LANGUAGE plpgsql AS "
      "$$ BEGIN PERFORM nextval('{0}_searches'); RAISE query_canceled; END $$;"
      "ALTER TABLE {0} ENABLE ROW LEVEL SECURITY; CREATE POLICY slow ON {0} USING ({0}_slow()) WITH CHECK (true)");
  const Delivered blind = deliver(*target_, numbered_readings(3, kPlainRefill));
  EXPECT_EQ(blind.kinds(), (Kinds{duplicate, duplicate, delivered}));
  EXPECT_TRUE(blind.outcomes.at(0).value_or(Outcome()).is_unchecked);
  EXPECT_EQ(send(numbered_readings(4, kPlainRefill)), (Kinds{duplicate, duplicate, duplicate, delivered}));
  EXPECT_EQ(send(numbered_readings(2, kPlainRefill + 1)), Kinds(2, duplicate));  // another site's
  const Delivered held = deliver(*target_, numbered_readings(2, kReplacingRefill));
  EXPECT_EQ(held.kinds(), Kinds(2, OutcomeKind::hold_lane));
  EXPECT_NE(held.outcomes.at(0).value_or(Outcome()).detail.find("CREATE INDEX"), std::string::npos);
  EXPECT_EQ(query("SELECT last_value FROM {0}_searches"), "1\n");

  query("ALTER TABLE {0} DISABLE ROW LEVEL SECURITY;" + lookup_index_statement(dialect(), table()));
  EXPECT_EQ(send(numbered_readings(2, kPlainRefill + 1)), (Kinds{delivered, duplicate}));
  EXPECT_EQ(query("SELECT v FROM {0} ORDER BY 1"), "1\n2\n3\n4\n");
}

TEST_P(PostgresEffects, CopyWhoseSearchMeetsALock_LeavesOtherRefillsTheirSearch) {
  create_with_optional_columns(std::string(kKeyedReadings) + "columns = { v = 'field:v' }");
  connect_as_new_user();
  query("GRANT ALL ON {0}, {0}_inbox TO {0}");
  ASSERT_EQ(send(numbered_readings(2)), Kinds(2, delivered));
  query(
      "DELETE FROM {0} WHERE v = '1'; CREATE FUNCTION {0}_locked() RETURNS boolean LANGUAGE plpgsql AS "
      "$$ BEGIN RAISE lock_not_available; END $$;"
      "ALTER TABLE {0} ENABLE ROW LEVEL SECURITY; CREATE POLICY slow ON {0} USING ({0}_locked()) WITH CHECK (true)");
  EXPECT_EQ(send(numbered_readings(2, kPlainRefill)), Kinds(2, duplicate));
  query("ALTER TABLE {0} DISABLE ROW LEVEL SECURITY");
  EXPECT_EQ(send(numbered_readings(2, kPlainRefill + 1)), (Kinds{delivered, duplicate}));
}

TEST_P(SqlEffectsWithUsers, CopyIndex_IsFoundOnlyIfItBeginsWithTheKey) {
  create_with_optional_columns(std::string(kKeyedReadings) + "columns = { v = 'field:v' }\ntypes = { v = 'integer' }");
  connect_as_new_user();
  shared_server(kind()).query(sql_grants(dialect(), options_.tables, table().name));
  const auto connection = opener()({});
  const SqlQuestion question = dialect().index_question(table().name, "record_key").value_or(SqlQuestion());
  const auto indexes = [&] {
    return std::get<SqlRows>(*(*connection)->run(question.statement, question.values)).rows.size();
  };
  query("CREATE INDEX {0}_other ON {0} (v, record_key)");
  EXPECT_EQ(indexes(), 0U);
  query(lookup_index_statement(dialect(), table()));
  EXPECT_EQ(indexes(), 1U);
}

TEST_P(SqlEffectsWithUsers, ReplacingCopy_HasItsNeedsCheckedBeforehand) {
  const auto verdict = [&] {
    const Result<void> checked = check_may_replace(dialect(), **opener()({}), table());
    return checked.ok() ? "" : checked.error().text;
  };
  for (const auto& [keys, privilege] : {std::pair("", "UPDATE"), {kSaleKey, "UPDATE"}, {"rows = 'all'\n", "DELETE"}}) {
    SCOPED_TRACE(keys);
    create_with_optional_columns(std::string(keys) + kKeyedReadings + "columns = { v = 'field:v' }");
    connect_as_new_user();
    query("GRANT INSERT ON {0} TO {0}; GRANT INSERT, SELECT ON {0}_inbox TO {0}");
    EXPECT_NE(verdict().find(fmt::format("lacks SELECT on table {} and {}", table().name, privilege)),
              std::string::npos);
    shared_server(kind()).query(sql_grants(dialect(), options_.tables, table().name));
    EXPECT_NE(verdict().find(fmt::format("lacks {} on table", privilege)), std::string::npos) << verdict();
    query(fmt::format("GRANT {} ON {{0}} TO {{0}}", privilege));
    EXPECT_EQ(verdict(), "");
    query("ALTER TABLE {0} DROP COLUMN record_key");
    EXPECT_NE(verdict().find("needs a column with the record's key"), std::string::npos) << verdict();
  }
}

TEST_P(PostgresEffects, Copy_DoesNotDoubleARowThatAPolicyHides) {
  create_with_optional_columns(std::string(kKeyedReadings) + "columns = { v = 'field:v' }");
  connect_as_new_user();
  query(
      "GRANT ALL ON {0}, {0}_inbox TO {0}; ALTER TABLE {0} ENABLE ROW LEVEL SECURITY;"
      "CREATE POLICY writes ON {0} FOR INSERT WITH CHECK (true)");
  ASSERT_EQ(send(numbered_readings(2)), Kinds(2, delivered));
  EXPECT_EQ(send(numbered_readings(3, kPlainRefill)), (Kinds{duplicate, duplicate, delivered}));
  EXPECT_EQ(query("SELECT count(*) FROM {0}"), "3\n");
  query("CREATE POLICY reads ON {0} FOR SELECT USING (true)");
  EXPECT_EQ(send(numbered_readings(3, kReplacingRefill)), Kinds(3, OutcomeKind::hold_lane));
  query("CREATE POLICY updates ON {0} FOR UPDATE USING (true)");
  EXPECT_EQ(send(numbered_readings(3, kReplacingRefill)), Kinds(3, delivered));
}

TEST_P(SqlEffectsWithUsers, CopiesOfSeveralSessions_RestoreEachRowOnce) {
  create_with_optional_columns(std::string(kKeyedReadings) + "columns = { v = 'field:v' }");
  ASSERT_EQ(send(numbered_readings(200)), Kinds(200, delivered));
  query("TRUNCATE TABLE {0}");
  std::vector<std::jthread> sessions;
  for (RefillId refill = 1; refill <= 4; ++refill) {
    sessions.emplace_back([this, refill] {
      SqlTarget target(dialect(), options_, opener());
      (void)deliver(target, numbered_readings(200, refill));  // a deadlock is a retry
    });
  }
  sessions.clear();
  EXPECT_EQ(query("SELECT count(*), count(DISTINCT record_key) FROM {0}"), "200|200\n");
}

TEST_P(SqlEffectsWithUsers, Copy_NeedsThePrintedGrants_AndReplacingNamesTheOneThatIsMissing) {
  if (DatabaseServer::is_oracle_mysql() && is("Mariadb")) GTEST_SKIP() << "its row locks need a further grant";
  create_with_optional_columns(std::string(kKeyedReadings) + "columns = { v = 'field:v' }");
  connect_as_new_user();
  query("GRANT INSERT ON {0} TO {0}; GRANT INSERT, SELECT ON {0}_inbox TO {0}");  // as release 0.6.0 printed them
  ASSERT_EQ(send(numbered_readings(2)), Kinds(2, delivered));
  query("TRUNCATE TABLE {0}");
  const Delivered blind = deliver(*target_, numbered_readings(3, kPlainRefill));
  EXPECT_EQ(blind.kinds(), (Kinds{duplicate, duplicate, delivered}));
  EXPECT_TRUE(blind.outcomes.at(0).value_or(Outcome()).is_unchecked);

  shared_server(kind()).query(sql_grants(dialect(), options_.tables, table().name));
  EXPECT_EQ(send(numbered_readings(3, kPlainRefill)), (Kinds{delivered, delivered, duplicate}));
  std::vector<DueRecord> mixed = numbered_readings(4, kReplacingRefill);
  mixed.back().refill = 0;
  const Delivered held = deliver(*target_, mixed);
  EXPECT_EQ(held.kinds(), (Kinds{OutcomeKind::hold_lane, OutcomeKind::hold_lane, OutcomeKind::hold_lane, delivered}));
  EXPECT_NE(held.outcomes.at(0).value_or(Outcome()).detail.find("lacks UPDATE"), std::string::npos);
  query("GRANT UPDATE ON {0} TO {0}");
  EXPECT_EQ(send(numbered_readings(3, kReplacingRefill)), Kinds(3, delivered));
}

TEST_P(SqlEffects, ReplacingCopy_CorrectsItsOwnRows_AndNoOthers) {
  for (const std::string keys : {"", kSaleKey, "mode = 'insert'\n", "mode = 'insert_ignore'\n", "rows = 'all'\n",
                                 "rows = 'all'\nmode = 'insert'\n", "mode = 'append'\nallow_duplicates = true\n"}) {
    SCOPED_TRACE(keys);
    create_with_optional_columns(keys + kKeyedReadings +
                                 "columns = { id = 'field:id', v = 'field:wrong', raw = 'payload', made = 'timestamp' "
                                 "}\ntypes = { v = 'integer' }");
    table().refill_restores = true;
    ASSERT_EQ(send(numbered_readings(5)), Kinds(5, delivered));
    query("ALTER TABLE {0} ADD note varchar(9); UPDATE {0} SET note = 'own'; DELETE FROM {0} WHERE id = '2'");
    std::ranges::find(table().columns, "v", &SqlColumn::name)->field = *parse_field_path("v");
    target_.reset();
    EXPECT_EQ(send(numbered_readings(1, kPlainRefill)), Kinds{duplicate});
    EXPECT_EQ(query("SELECT DISTINCT v FROM {0}"), "99\n");
    for (const std::size_t count : {1U, 4U, 4U}) {
      const Delivered result = deliver(*target_, numbered_readings(count, kReplacingRefill));
      EXPECT_EQ(result.kinds(), Kinds(count, delivered)) << result.outcomes.at(0).value_or(Outcome()).detail;
    }
    EXPECT_EQ(query("SELECT DISTINCT id, v FROM {0} ORDER BY 1"), "1|1\n2|2\n3|3\n4|4\n5|99\n");
    EXPECT_EQ(query("SELECT count(*) FROM {0}"), table().rows ? "10\n" : "5\n");
    if (!table().rows) {
      EXPECT_EQ(query("SELECT count(note) FROM {0}"), "4\n");  // updated, not inserted again
    }
  }
}

TEST_P(SqlEffects, ReplacingCopy_LeavesTheRowOfAnotherMessageAboutItsEffect) {
  create_with_optional_columns(std::string(kSaleKey) + kKeyedReadings +
                               "columns = { state = 'field:state' }\nmay_differ = ['state']");
  std::vector records{made_record(1, kOpenSale), made_record(2, kVoidSale)};
  ASSERT_EQ(send(records).size(), 2U);
  query("UPDATE {0} SET state = 'wrong'");
  for (DueRecord& record : records) record.refill = kReplacingRefill;
  EXPECT_EQ(send({records[1]}), Kinds{duplicate});
  EXPECT_EQ(query("SELECT record_key, state FROM {0}"), "msg:1|wrong\n");
  EXPECT_EQ(send(records), (Kinds{delivered, duplicate}));
  EXPECT_EQ(query("SELECT record_key, state FROM {0}"), "msg:1|open\n");
}

TEST_P(SqlEffects, SharedInbox_GivesEachTableEveryRecordOnce) {
  const std::string keys = std::string(kKeyedReadings) + "columns = { v = 'field:v' }";
  create_with_optional_columns(keys);
  const SqlTargetOptions first = options_;
  SqlTarget other(dialect(), first, opener());
  ASSERT_EQ(deliver(other, numbered_readings(2)).kinds(), Kinds(2, delivered));
  create_with_optional_columns(keys);
  table().inbox = first.tables[0].inbox;
  EXPECT_EQ(send(numbered_readings(1)), Kinds{delivered});
  EXPECT_EQ(send(numbered_readings(4)), (Kinds{duplicate, delivered, delivered, delivered}));
  EXPECT_EQ(deliver(other, numbered_readings(4)).kinds(), (Kinds{duplicate, duplicate, delivered, delivered}));
  EXPECT_EQ(deliver(other, numbered_readings(4)).kinds(), Kinds(4, duplicate));
  query("DELETE FROM {0} WHERE v = '1'");
  EXPECT_EQ(send(numbered_readings(2)), Kinds(2, duplicate));
  EXPECT_EQ(send({made_record(1, R"({"v":7})")}), Kinds{rejected});
  EXPECT_EQ(send(numbered_readings(2, kPlainRefill)), (Kinds{delivered, duplicate}));
  for (const std::string& name : {table().name, first.tables[0].name})
    EXPECT_EQ(query("SELECT v FROM " + name + " ORDER BY 1"), "1\n2\n3\n4\n");
}

TEST_P(SqlEffects, ClaimOfAnEarlierRelease_StillShowsARepeat) {
  create("columns = { v = 'field:v' }");
  query("ALTER TABLE {0}_inbox DROP COLUMN holdfast_table");
  ASSERT_EQ(send(numbered_readings(1)), Kinds{delivered});
  EXPECT_EQ(send(numbered_readings(1)), Kinds{duplicate});
  query("ALTER TABLE {0}_inbox ADD holdfast_table varchar(255)");
  target_.reset();
  EXPECT_EQ(send(numbered_readings(2)), (Kinds{duplicate, delivered}));
  EXPECT_EQ(query("SELECT count(holdfast_table) FROM {0}_inbox"), "1\n");
}

TEST_P(PostgresEffects, TableUnderTwoSpellings_HasOneClaim) {
  create("columns = { v = 'field:v' }");
  ASSERT_EQ(send(numbered_readings(1)), Kinds{delivered});
  table().name = "public." + table().name;
  target_.reset();
  EXPECT_EQ(send(numbered_readings(1)), Kinds{duplicate});
}

constexpr const char* kStates = "mode = 'upsert'\neffect_key = ['subject']\ncolumns = { v = 'field:v' }";

DueRecord accepted_state(int value, const char* site, const Acceptance& accepted) {
  DueRecord record = made_record(1, fmt::format(R"({{"v":{0},"w":{0}}})", value));
  record.envelope.provenance = Provenance{site, accepted};
  return record;
}

TEST_P(SqlEffects, UpsertWithoutAVersion_KeepsItsRowOnlyIfThatIsProvenNewer) {
  struct Case {
    const char *what, *site;
    Acceptance accepted;
    bool updates;
  };
  create_with_optional_columns(kStates);
  for (const Case& one : std::vector<Case>{{"a later record", "a", {11, 2000, true}, true},
                                           {"an earlier one", "a", {9, 999, true}, false},
                                           {"a later one of the same commit", "a", {11, 1000, true}, true},
                                           {"an earlier one of the same commit", "a", {9, 1000, true}, false},
                                           {"an earlier one without a trusted clock", "a", {9, 999, false}, false},
                                           {"a clock that was set back", "a", {11, 5, true}, true},
                                           {"a new spool", "a", {1, 2000, false}, true},
                                           {"another site's backlog", "b", {500, 999, true}, false},
                                           {"another site's later record", "b", {1, 1001, true}, true},
                                           {"another site without a clock", "b", {500, 5, false}, true}}) {
    query("DELETE FROM {0}");
    ASSERT_EQ(send({accepted_state(1, "a", {10, 1000, true}), accepted_state(2, one.site, one.accepted)}),
              Kinds(2, delivered));
    EXPECT_EQ(query("SELECT v FROM {0}"), one.updates ? "2\n" : "1\n") << one.what;
  }
}

TEST_P(SqlEffects, RequeuedUpsert_KeepsItsPlace) {
  create_with_optional_columns(kStates);
  DueRecord newer = made_record(2, R"({"v":2})"), requeued = made_record(3, R"({"v":1})");
  requeued.accepted_wall_ns = newer.accepted_wall_ns;
  requeued.envelope.reading.first_sequence = 1;
  ASSERT_EQ(send({newer, requeued}), Kinds(2, delivered));
  EXPECT_EQ(query("SELECT v FROM {0}"), "2\n");
  EXPECT_TRUE(std::ranges::none_of(target_->retention().findings(),
                                   [](const auto& one) { return one.text.find("holdfast_version") != one.text.npos; }));

  create(kStates);
  ASSERT_EQ(send({newer, requeued}), Kinds(2, delivered));
  EXPECT_TRUE(std::ranges::any_of(target_->retention().findings(),
                                  [](const auto& one) { return one.text.find("holdfast_version") != one.text.npos; }));
}

TEST_P(SqlEffects, UpsertThatAnotherDeviceRepeats_ChangesNothingOnceThereIsAnInbox) {
  std::int64_t now = 0;
  const auto state = [&](const char* key, int value) {
    DueRecord record = accepted_state(value, ++now % 2 == 0 ? "a" : "b", {1, 1000, true});
    record.envelope.provenance->accepted.wall_ns += now;
    record.key = key;
    return record;
  };
  const auto names_inbox = [&] {
    return std::ranges::any_of(target_->retention().findings(),
                               [](const auto& one) { return one.text.find("no usable inbox") != one.text.npos; });
  };
  create_with_optional_columns(kStates);
  ASSERT_EQ(send({state("gen:a:1", 1)}), Kinds{delivered});
  EXPECT_FALSE(names_inbox());
  ASSERT_EQ(send({state("msg:16", 5)}), Kinds{delivered});
  EXPECT_TRUE(names_inbox());

  query(inbox_schema(dialect(), table().inbox, false));
  target_.reset();
  ASSERT_EQ(send({state("msg:17", 7), state("msg:18", 9), state("msg:17", 7)}),
            (Kinds{delivered, delivered, duplicate}));
  EXPECT_EQ(send({state("msg:17", 7)}), Kinds{duplicate});
  EXPECT_EQ(query("SELECT v FROM {0}"), "9\n");
  EXPECT_FALSE(names_inbox());
  // An id that is used again, and a state that returns under its hash, are new.
  EXPECT_EQ(send({state("hash:on", 1), state("msg:17", 8), state("msg:18", 9), state("hash:on", 1)}),
            (Kinds{delivered, delivered, duplicate, delivered}));
  EXPECT_EQ(query("SELECT v FROM {0}"), "1\n");

  query("DELETE FROM {0}");
  DueRecord copy = state("msg:18", 9);
  // `replay` sends an unchecked duplicate again as a copy.
  EXPECT_TRUE(deliver(*target_, {copy}).outcomes.at(0).value_or(Outcome()).is_unchecked);
  copy.refill = 1;
  EXPECT_EQ(send({copy}), Kinds{delivered});
  EXPECT_EQ(query("SELECT v FROM {0}"), "9\n");
}

TEST_P(SqlEffects, UpsertOfOtherColumns_IsNotHeldBackByTheVersion) {
  create_with_optional_columns(kStates);
  query("ALTER TABLE {0} ADD w varchar(9)");
  ASSERT_EQ(send({accepted_state(2, "a", {2, 2000, true})}), Kinds{delivered});
  table().columns = {field_column("w")};
  target_.reset();
  ASSERT_EQ(send({accepted_state(1, "a", {1, 1000, true})}), Kinds{delivered});
  EXPECT_EQ(query("SELECT v, w FROM {0}"), "2|1\n");
}

TEST_P(SqlEffects, EffectWithoutARecordKey_IsNeitherRestoredNorReplaced) {
  create(std::string(kSaleKey) + "columns = { v = 'field:v' }");
  ASSERT_EQ(send(numbered_readings(1)), Kinds{delivered});
  query("DELETE FROM {0}");
  EXPECT_EQ(send(numbered_readings(1, kPlainRefill)), Kinds{duplicate});
  EXPECT_FALSE(describe_replacement(options_.tables).ok());
  EXPECT_EQ(send(numbered_readings(1, kReplacingRefill)), Kinds{OutcomeKind::hold_lane});
  EXPECT_EQ(query("SELECT count(*) FROM {0}"), "0\n");
}

}  // namespace
}  // namespace holdfast
