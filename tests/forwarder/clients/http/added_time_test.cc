// The bytes that `add_time` makes of a payload.
#include "forwarder/clients/http/added_time.h"

#include <gtest/gtest.h>

#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/settings/config_table.h"
#include "spool/record/identity.h"
#include "spool/record/json_view.h"

namespace holdfast {
namespace {

using namespace std::string_literals;
using Format = AddedTime::Format;

std::string with_time(const AddedTime& added, std::string_view payload, std::vector<Header> headers = {}) {
  Envelope envelope;
  envelope.origin.timestamp_ns = 1'790'000'000'123'456'789;
  envelope.subject = "barn.temperature";
  envelope.headers = std::move(headers);
  envelope.reading.is_marked = true;
  Bytes out{'>'};
  const bool has_changed = added.append(envelope, "north", as_bytes(payload), out);
  EXPECT_EQ(has_changed, out.size() > 1);
  return has_changed ? std::string(as_text(out).substr(1)) : "unchanged";
}

TEST(AddedTime, Object_GainsTheField_AndKeepsItsOtherBytes) {
  const AddedTime added("ts", Format::unix_s, "");
  EXPECT_EQ(with_time(added, R"({ "a" : 1.50, "b":"\u00e9" })"), R"({"ts":1790000000, "a" : 1.50, "b":"\u00e9" })");
  EXPECT_EQ(with_time(added, "{ }"), R"({"ts":1790000000 })");
  EXPECT_EQ(with_time(added, R"({"a":{}})"), R"({"ts":1790000000,"a":{}})");
  EXPECT_EQ(with_time(added, R"({"a":[{"ts":1}],"tsx":"ts","t\u0074":1})"),
            R"({"ts":1790000000,"a":[{"ts":1}],"tsx":"ts","t\u0074":1})");
  EXPECT_EQ(with_time(added, "\xef\xbb\xbf {\"a\":1}\r\n\0"s), "\xef\xbb\xbf {\"ts\":1790000000,\"a\":1}\r\n\0"s);
}

TEST(AddedTime, BareNumber_BecomesValue_OrWithWrapIsNamedAfterItsSubject) {
  EXPECT_EQ(with_time({"ts", Format::unix_s, ""}, "-21.50\n"), "{\"ts\":1790000000,\"value\":-21.50}\n");
  EXPECT_EQ(with_time({"ts", Format::unix_ms, "values"}, "7"),
            R"({"ts":1790000000123,"values":{"barn.temperature":7}})");
}

TEST(AddedTime, Wrap_PutsTheMessageBesideTheTime) {
  const AddedTime added("ts", Format::unix_ms, "values");
  EXPECT_EQ(with_time(added, R"({"a":1})"), R"({"ts":1790000000123,"values":{"a":1}})");
  EXPECT_EQ(with_time(added, R"({"ts":5,"values":{"a":1}})"), "unchanged");
  EXPECT_EQ(with_time(added, R"({"ts":5,"a":1})"), R"({"ts":1790000000123,"values":{"ts":5,"a":1}})");
  EXPECT_EQ(with_time(added, R"({"values":{"ts":5}})"), R"({"ts":1790000000123,"values":{"values":{"ts":5}}})");
  EXPECT_EQ(with_time(added, R"({"a":NaN})"), R"({"ts":1790000000123,"values":{"a":NaN}})");
  EXPECT_EQ(with_time(added, R"({"values":{"a":NaN},"ts":5})"), "unchanged");
}

TEST(AddedTime, Wrap_ConvertsTheTimeOfADatedObjectToMilliseconds) {
  const AddedTime added("ts", Format::unix_ms, "values");
  const auto dated = [](const std::string& time) { return R"({"values":{"a":NaN,"ts":1}, "ts":)" + time + '}'; };
  for (const char* time : {"1772445600", "1772445600.0", "1772445600000000", R"("2026-03-02T11:00:00+01:00")"})
    EXPECT_EQ(with_time(added, dated(time)), dated("1772445600000"));
  for (const char* time : {"1772445600123", R"("1772445600123")", "86400000", "null", "NaN"})
    EXPECT_EQ(with_time(added, dated(time)), "unchanged") << time;
  EXPECT_EQ(with_time(added, R"([{"ts":1772445600,"values":{}},{"a":1},{"ts":1772445601,"values":{}}])"),
            R"([{"ts":1772445600000,"values":{}},{"ts":1790000000123,"values":{"a":1}},)"
            R"({"ts":1772445601000,"values":{}}])");

  Envelope read;
  read.reading = {
      .is_marked = true, .has_own_time = true, .own_time_ns = 1'772'445'600'000'000'000, .settings = 1, .shift_ms = 2};
  for (const char* time : {"1772445600", R"("02.03.2026 11:00")", "1772445600000"}) {
    Bytes out;
    const bool has_changed = added.append(read, "north", as_bytes(dated(time)), out);
    EXPECT_EQ(has_changed, time != "1772445600000"s);
    EXPECT_EQ(as_text(out), has_changed ? dated("1772445600002") : "");
  }
}

TEST(AddedTime, Wrap_DatesEachObjectOfAnArray) {
  const AddedTime added("ts", Format::unix_s, "values");
  EXPECT_EQ(with_time(added, R"([{"a":1}, {"ts":5,"values":{}} ,{"b":2} ] )"),
            R"([{"ts":1790000000,"values":{"a":1}}, {"ts":5,"values":{}} ,{"ts":1790000000,"values":{"b":2}} ] )");
  std::string swelling = "[{}";
  for (int i = 0; i < 700'000; ++i) swelling += ",{}";
  for (const std::string& payload : {R"([{"ts":5,"values":{}}])"s, "[]"s, "[1]"s, "[{}"s, swelling + ']'})
    EXPECT_EQ(with_time(added, payload).substr(0, 20), "unchanged");
}

TEST(AddedTime, Wrap_DatesWords_AndKeepsAnArraysObjectsApart) {
  const AddedTime added("ts", Format::unix_ms, "values");
  EXPECT_EQ(with_time(added, "ON"), R"({"ts":1790000000123,"values":{"barn.temperature":"ON"}})");
  EXPECT_EQ(with_time(added, "true"), R"({"ts":1790000000123,"values":{"barn.temperature":true}})");
  EXPECT_EQ(with_time(added, R"([{"t":1},{"t":2}])"),
            R"([{"ts":1790000000123,"values":{"t":1}},{"ts":1790000000124,"values":{"t":2}}])");
  Envelope of_earlier_release;
  of_earlier_release.subject = "barn.temperature";
  Bytes out;
  ASSERT_TRUE(added.append(of_earlier_release, "north", as_bytes("7"), out));
  EXPECT_EQ(as_text(out), R"({"ts":0,"values":{"value":7}})");
}

TEST(AddedTime, Wrap_AddsTheShiftAndTheOrigin) {
  Envelope row;
  row.headers = dropped_file_headers("north.csv", 5);
  row.reading = {.is_marked = true, .names_file = true, .own_time_ns = 7'000'000'000, .shift_ms = 2};
  const auto dated = [&](const char* wrap, std::string_view payload) {
    Bytes out;
    EXPECT_TRUE(AddedTime("ts", Format::unix_ms, wrap).append(row, "north", as_bytes(payload), out));
    return std::string(as_text(out));
  };
  EXPECT_EQ(dated("", R"({"a":1})"), R"({"ts":7000,"a":1})");
  EXPECT_EQ(dated("values", R"({"ts":"10:00","values":3,"file":1})"),
            R"({"ts":7002,"values":{"ts":"10:00","values":3,"file":1,"north.csv/ts":"10:00",)"
            R"("north.csv/values":3,"north.csv/file":1,"file_":"north.csv"}})");
  EXPECT_EQ(dated("values", "{ }"), R"({"ts":7002,"values":{ "file":"north.csv"}})");
  row.reading.names_file = false;
  row.headers = {{std::string(kPathHeader), "/pump?sensor=a%22&token=t"}};
  EXPECT_EQ(dated("values", "1"), R"({"ts":7002,"values":{"value":1,"sensor":"a\""}})");
}

TEST(AddedTime, SitePrefix_BeginsEachValuesName_AndKeepsTheOtherBytes) {
  const AddedTime added("ts", Format::unix_s, "values", true);
  EXPECT_EQ(with_time(added, R"({"t": 21.50, "a\"":{"b":1}})"),
            R"({"ts":1790000000,"values":{"north/t": 21.50, "north/a\"":{"b":1}}})");
  EXPECT_EQ(with_time(added, "ON"), R"({"ts":1790000000,"values":{"north/barn.temperature":"ON"}})");
  EXPECT_EQ(with_time(added, R"({"a":NaN,"b":-inf,"c":"nan"})"),
            R"({"ts":1790000000,"values":{"north/a":NaN,"north/b":-inf,"north/c":"nan"}})");
  EXPECT_EQ(with_time(added, R"( {"ts":5,"values":{"t":1}} )"), R"( {"ts":5,"values":{"north/t":1}} )");
  EXPECT_EQ(with_time(added, R"([{"ts":5,"values":{"t":1}},7,{"t":2}])"),
            R"([{"ts":5,"values":{"north/t":1}},7,{"ts":1790000000,"values":{"north/t":2}}])");
  EXPECT_EQ(with_time(added, "{}"), R"({"ts":1790000000,"values":{}})");
  for (const char* payload : {"", "[1]", "{", R"({"ts":5,"values":[1]})"})
    EXPECT_EQ(with_time(added, payload), "unchanged") << payload;
}

TEST(AddedTime, SitePrefix_ReachesEveryValueOfAVeryWideMessage) {
  std::string members, renamed;
  for (std::size_t number = 0; number <= kMostListedFields; ++number) {
    members += (number == 0 ? "\"v" : ",\"v") + std::to_string(number) + "\":1";
    renamed += (number == 0 ? "\"north/v" : ",\"north/v") + std::to_string(number) + "\":1";
  }
  EXPECT_EQ(with_time({"ts", Format::unix_s, "values", true}, '{' + members + '}'),
            R"({"ts":1790000000,"values":{)" + renamed + "}}");
}

TEST(AddedTime, EachFormat_HasItsUnit_AndNamesAreEscaped) {
  EXPECT_EQ(with_time({"a\"b", Format::rfc3339, ""}, "{}"), R"({"a\"b":"2026-09-21T14:13:20.123456789Z"})");
  EXPECT_EQ(with_time({"t", Format::unix_us, ""}, "{}"), R"({"t":1790000000123456})");
  EXPECT_EQ(with_time({"t", Format::unix_ns, ""}, "{}"), R"({"t":1790000000123456789})");
}

TEST(AddedTime, OtherPayloads_AreUnchanged) {
  const AddedTime added("ts", Format::rfc3339, "");
  for (const char* payload : {"", " ", "ON", "true", "[1]", "\"1\"", "021", "1.2.3", "-", "{\"a\":NaN}", "{}\n{}", "{",
                              "{\"a\":\"\xff\"}", R"({"a":1,"ts":null})", R"({"t\u0073":1})"})
    EXPECT_EQ(with_time(added, payload), "unchanged") << payload;
  Piece piece;
  piece.file.size = piece.file.piece_bytes = 1;
  piece.number = 1;
  EXPECT_EQ(with_time(added, "7", piece_headers(piece)), "unchanged");
}

TEST(AddedTime, WrongSettings_AreRefused) {
  const auto errors = [](const std::string& value) {
    Findings findings;
    (void)ConfigTable::parse("add_time = " + value, findings, [](ConfigTable& in) { (void)AddedTime::read(in); });
    return findings.errors().size();
  };
  EXPECT_EQ(errors("{ field = 'value', wrap = 'data', format = 'unix_ms' }"), 0U);
  for (const char* value : {"'time'", "{}", "{ field = '' }", "{ field = 'value' }", "{ field = 'a', wrap = 'a' }",
                            "{ field = 'a', format = 'local' }", "{ field = 'a', site_prefix = true }"})
    EXPECT_GT(errors(value), 0U) << value;
}

}  // namespace
}  // namespace holdfast
