// JSON messages as points. tests/integration/targets/late_times_test.cc has what InfluxDB makes of them.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <set>

#include "forwarder/clients/point_encoder.h"
#include "forwarder/encoding/compression.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/topic_subject.h"
#include "forwarder/reading/distinct_times.h"
#include "forwarder/reading/point_keys.h"
#include "forwarder/settings/config_table.h"
#include "forwarder/targets/http/request_builder.h"
#include "tests/forwarder/delivered.h"

namespace holdfast {
namespace {

using namespace std::string_literals;

std::shared_ptr<const PointEncoder> encoder_of(const std::string& table, Findings& findings) {
  std::shared_ptr<const PointEncoder> encoder;
  const auto read = [&](ConfigTable& in) { encoder = read_point_encoder(in, "farm"); };
  EXPECT_FALSE(ConfigTable::parse(table.empty() ? "" : "point = " + table, findings, read).has_value()) << table;
  return encoder;
}

std::shared_ptr<const PointEncoder> encoder_of(const std::string& table = "") {
  Findings findings;
  auto encoder = encoder_of(table, findings);
  EXPECT_TRUE(findings.errors().empty()) << table;
  return encoder;
}

DueRecord reading(std::string_view payload, const std::string& subject = "barn.7", std::uint64_t sequence = 42) {
  DueRecord record = made_record(sequence, payload, subject);
  record.envelope.origin.timestamp_ns = 1'790'000'000'123'456'789;
  return record;
}

// Without the line feed; or else "REASON: WORDS".
std::string point_of(const DueRecord& record, const std::string& table = "") {
  const auto encoder = encoder_of(table);
  if (!encoder->takes(record.envelope, record.envelope.payload)) return "unchanged";
  Bytes out;
  const auto rejection = encoder->append({&record, "key"}, record.envelope.payload, out);
  EXPECT_EQ(rejection.has_value(), out.empty());
  if (rejection && rejection->kind != OutcomeKind::rejected) return rejection->state + ": "s + rejection->detail;
  if (rejection) return std::string(reason_text(rejection->reason)) + ": " + rejection->words;
  return std::string(as_text(out).substr(0, out.size() - 1));
}

std::string fields_of(std::string_view payload) {
  std::string point = point_of(reading(payload));
  if (!point.starts_with("barn,")) return point;
  const std::size_t begin = point.find(' ') + 1;
  return point.substr(begin, point.rfind(' ') - begin);
}

TEST(JsonPoints, ByDefault_TheSubjectNamesTheSeries) {
  EXPECT_EQ(point_of(reading(R"({"t":21})")), "barn,site=farm,subject=barn.7 t=21 1790000000123000042");
  EXPECT_EQ(point_of(relayed_from("van", reading("-2.5e3\n"))),
            "barn,site=van,subject=barn.7 value=-2.5e3 1790000000123000042");
  EXPECT_EQ(point_of(reading("1", "#a b,c=d\\.\n\xff")),
            R"(%23a\ b\,c=d%5C,site=farm,subject=#a\ b\,c\=d\.%0A%FF value=1 1790000000123000042)");
}

TEST(JsonPoints, Fields_AreFlattenedAndEscaped) {
  const std::pair<std::string, std::string> cases[] = {
      {R"({"a":{"b":1,"c":{"d":true}},"e":null,"f":false})", "a_b=1,a_c_d_bool=true,f_bool=false"},
      {R"({"a":[1,null,[2,{"b":3}],{},4],"c":5})", "a_0=1,a_2_0=2,a_2_1_b=3,a_4=4,c=5"},
      {R"({"time":1,"":2,"site":3,"_field":4,"a":{"time":5}})", "time_=1,_=2,site_=3,_field_=4,a_time=5"},
      {R"({"a b,c=d":1,"e\\":2,"f\ng":3,"h\\i":4,"\u00b0C":5})", "a\\ b\\,c\\=d=1,e%5C=2,f%0Ag=3,h\\i=4,\u00b0C=5"},
      {R"({"s":"a\"b\\\nc","t":""})", R"(s_str="a\"b\\\nc",t_str="")"},
      {R"({"5\" pipe":1})", R"(5\"\ pipe=1)"},
      {"\xef\xbb\xbf{\n \"a\": 1\n}\r\n\0"s, "a=1"}};
  for (const auto& [payload, fields] : cases) EXPECT_EQ(fields_of(payload), fields);
}

TEST(JsonPoints, EndOfAName_ShowsItsType) {
  EXPECT_EQ(fields_of(R"({"a":1,"b":"1","c":true,"time":"x"})"), R"(a=1,b_str="1",c_bool=true,time_str="x")");
  EXPECT_EQ(fields_of(R"({"a":"x","a_str":1,"a_bool":2,"b":{"str":3},"c_bool":"y"})"),
            R"(a_str="x",a_str_=1,a_bool_=2,b_str_=3,c_bool_str="y")");
  EXPECT_EQ(point_of(reading(R"({"a":"x","a_str":1})"), "{ tags = { a_str = 'site' } }"),
            R"(barn,a_str=farm a__str="x",a_str_=1 1790000000123000042)");
}

TEST(JsonPoints, EveryValueAndWord_BecomesAPoint) {
  const std::pair<std::string, std::string> cases[] = {
      {"ON", R"(value=1,value_str="ON")"},
      {"off\r\n", R"(value=0,value_str="off")"},
      {"true", "value=1,value_bool=true"},
      {"\"OFF\"", R"(value=0,value_str="OFF")"},
      {"online", R"(value_str="online")"},
      {"1.2.3", R"(value_str="1.2.3")"},
      {"#ff0000", R"(value_str="#ff0000")"},
      {"# of visitors 5", R"(value_str="# of visitors 5")"},
      {"error: code=5 retry later", R"(value_str="error: code=5 retry later")"},
      {"Battery level=low", R"(value_str="Battery level=low")"},
      {"YQ==", R"(value_str="YQ==")"},
      {"[WARN] low at x=5\"", R"(value_str="[WARN] low at x=5\"")"},
      {R"("a b=1")", R"(value_str="a b=1")"},
      {R"([1,{"a":"b c=1"}])", R"(value_0=1,value_1_a_str="b c=1")"},
      {"null", R"(value_str="null")"},
      {R"({"a":null})", R"(value_str="{\"a\":null}")"},
      {R"({"battery":60,"temp":nan,"max":-inf})", R"(battery=60,max_str="-Infinity")"}};
  for (const auto& [payload, fields] : cases) EXPECT_EQ(fields_of(payload), fields);
}

TEST(JsonPoints, NumberThatAFloatCannotHold_IsAlsoText) {
  EXPECT_EQ(fields_of(R"({"a":9007199254740992,"b":-9007199254740993,"c":0.12345678901234567890,"d":1e-999})"),
            R"(a=9007199254740992,b=-9007199254740993,b_str="-9007199254740993",c=0.12345678901234567890,d=1e-999)");
  EXPECT_EQ(fields_of("8944501234567890123"), R"(value=8944501234567890123,value_str="8944501234567890123")");
  EXPECT_EQ(fields_of(R"({"a":-1e309,"b":1e99999999999})"), R"(a_str="-1e309",b_str="1e99999999999")");
}

TEST(JsonPoints, TagsHaveTheSpellingOfTopicsAndKeys_AndTheMeasurementKeepsItsOwn) {
  DueRecord record = reading(R"({"No. 1":"x","a_b":2,"t":nan})", subject_of_topic("my home/Tank 1.2"));
  record.envelope.headers.push_back({std::string(kFromTopicHeader), "1"});
  EXPECT_EQ(point_of(record, "{ tags = { n = 'field:No. 1', none = 'field:a.b', site = 'site', tank = '{2}' } }"),
            R"(my%20home,n=x,site=farm,tank=Tank\ 1.2 a_b=2 1790000000123000042)");
  EXPECT_TRUE(point_of(record, "{ measurement = 'file' }").starts_with("file,"));
}

TEST(JsonPoints, MessageThatGivesNoWholePoint_IsRejectedWithTheCause) {
  std::string many = "{", swelling = "{\"" + std::string(1000, 'a') + "\":[0";
  for (int i = 0; i < 100; ++i) {
    many += "\"f" + std::to_string(i) + "\":1,";
    swelling += ",0";
  }
  const std::pair<std::string, std::string> cases[] = {{R"({"a":1,"b")", "not_json: the JSON ends unexpectedly"},
                                                       {R"([{"a":1},)", "not_json: "},
                                                       {"\x08\x96\x01", "unencodable: "},
                                                       {"{\"a\":1}\n{\"a\":2}", "not_json: more data follows"},
                                                       {R"({"a":{"b":1},"a_b":2})", "field_repeated: the field `a_b`"},
                                                       {many + "\"f99\":2}", "field_repeated: the field `f99`"},
                                                       {swelling + "]}", "oversize: "}};
  for (const auto& [payload, start] : cases) EXPECT_TRUE(fields_of(payload).starts_with(start)) << fields_of(payload);
  DueRecord file = reading("Time,Level\n10:00,7\n");
  file.envelope.headers.push_back({std::string(kModifiedHeader), "1"});
  EXPECT_TRUE(point_of(file).ends_with("set the source's `split`")) << point_of(file);
}

TEST(JsonPoints, LineProtocol_IsNotTaken) {
  for (const char* line : {"m a=1", "1 a=1 5", "{m} a=1", "{m a=\"}\"", "{m a=1\n # }", "", "\n", "m\\ n  a\\ b=1",
                           "\"m\" a=\"b\"", "[m a=1\n#]", "#DML\nm a=1"})
    EXPECT_EQ(fields_of(line), "unchanged") << line;
  DueRecord posted = reading("ON", "write");
  EXPECT_EQ(point_of(posted), "unchanged");
  posted.envelope.subject = "plc.write";
  EXPECT_NE(point_of(posted), "unchanged");
  posted.envelope.headers.push_back({std::string(kPathHeader), "/plc/write?db=d"});
  EXPECT_EQ(point_of(posted), "unchanged");
}

TEST(JsonPoints, Query_GivesTagsOrFields_WithoutItsCredentials) {
  const auto posted = [](const std::string& query, const std::string& body) {
    DueRecord record = reading(body.empty() ? query : body);
    record.envelope.reading.is_marked = true;
    record.envelope.headers = {{std::string(kPathHeader), "/barn/7?" + query}};
    const std::string point = point_of(record);
    return point.substr(0, point.rfind(' ')).substr(std::string_view("barn,site=farm,subject=barn.7").size());
  };
  EXPECT_EQ(posted("key=temp&author=x&p=1013&precision=2", "1"), ",author=x,key=temp,p=1013,precision=2 value=1");
  EXPECT_EQ(posted("api_key=S&jwt=S&pw=S&u=me&p=S&x=eyJa.b.c&_=17&0.51", "1"), " value=1");
  EXPECT_EQ(posted("t=a", R"({"t":1})"), ",t_=a t=1");
  EXPECT_EQ(posted("temp=21.5&id=07&token=S", ""), R"( id_str="07",temp=21.5)");
}

TEST(JsonPoints, RecordsWithOneTimestamp_GetDifferentTimes_AlsoAcrossRestarts) {
  const auto encoder = encoder_of();
  std::set<Bytes> points;
  for (std::uint64_t run = 1; run <= 3; ++run) {
    for (std::uint64_t row = 0; row < 50'000; ++row) {
      const DueRecord record = reading("1", "a", (run << 32U) + row);
      Bytes point;
      ASSERT_FALSE(encoder->append({&record, ""}, record.envelope.payload, point).has_value());
      ASSERT_NE(as_text(point).find(" 1790000000123"), std::string_view::npos);
      points.insert(std::move(point));
    }
  }
  EXPECT_EQ(points.size(), 150'000U);
}

TEST(JsonPoints, Table_ChoosesTheSeries_WhichKeepsTheSiteUnlessTheMessageHasATime) {
  const DueRecord record = reading(R"({"type":"air","dev":{"id":"a b"},"t":21,"ts":1790000001})");
  const std::string tags = "tags = { id = 'field:dev.id', pen = '{2}', none = '{3}', h = 'header:X' }";
  EXPECT_EQ(point_of(record, "{ measurement = 'field:type', " + tags + " }"),
            "air,id=a\\ b,pen=7,site=farm t=21,ts=1790000001 1790000000123000042");
  EXPECT_EQ(point_of(record, "{ measurement = 'my air', time = 'field:ts', " + tags + " }"),
            "my\\ air,id=a\\ b,pen=7 type_str=\"air\",t=21 1790000001000000000");
  EXPECT_EQ(point_of(reading("1"), "{ tags = { site = '{2}' } }"),
            "barn,site=7,site_=farm value=1 1790000000123000042");
  EXPECT_EQ(point_of(reading("1"), "{ tags = { at = 'site' } }"), "barn,at=farm value=1 1790000000123000042");
  EXPECT_TRUE(point_of(record, "{ measurement = '{3}' }").starts_with("field_missing: the point has no measurement"));
}

TEST(JsonPoints, TimeFieldOfAnUnmarkedRecord_IsReadExactly_OrTheRecordIsRejected) {
  const char* const berlin = ", time_zone = 'Europe/Berlin'";
  const char* const cases[][3] = {{"1790000001.25", "", " 1790000001250000000"},
                                  {"\"1790000001250\"", "", " 1790000001250000000"},
                                  {"1790000001000000007", ", time_unit = 'ns'", " 1790000001000000007"},
                                  {"5", ", time_unit = 'ms'", " 5000000"},
                                  {"\"2026-09-21T16:13:20.5+02:00\"", "", " 1790000000500000000"},
                                  {"\"2026-09-21T16:13:20\"", berlin, " 1790000000000000000"},
                                  {"\"21.9.2026 14:13\"", ", time_format = '%d.%m.%Y %H:%M'", " 1789999980000000000"},
                                  {"123456789012", "", "if it is a counter"},
                                  {"1790000001250", ", time_unit = 's'", "lies after the year 2261"},
                                  {"\"2026-10-25T02:30:00\"", berlin, " 1792888200000000000"},
                                  {"\"soon\"", "", "set `time_format`"},
                                  {"null", "", "field_missing: the point has no time: `ts` is null"}};
  for (const auto& [value, keys, expected] : cases) {
    const std::string point =
        point_of(reading("{\"a\":1,\"ts\":"s + value + '}'), "{ time = 'field:ts'"s + keys + " }");
    EXPECT_NE(point.find(expected), std::string::npos) << point;
  }
  EXPECT_EQ(point_of(reading(R"({"d":"2026-09-21","t":["14:13:20"],"a":1})"),
                     "{ tags = {}, time = ['field:d', 'field:t[0]'] }"),
            "barn a=1 1790000000000000000");
}

DueRecord marked(std::string_view payload, std::vector<Header> headers = {}, std::uint64_t sequence = 42) {
  DueRecord record = reading(payload, "barn.7", sequence);
  record.envelope.headers = std::move(headers);
  record.envelope.reading.is_marked = true;
  return record;
}

std::int64_t time_in(std::string_view point) {
  return std::stoll(std::string(point.substr(point.rfind(' '))));
}

TEST(JsonPoints, Requeue_KeepsTheTime) {
  DueRecord requeued = marked("1", {}, 900);
  requeued.envelope.reading.first_sequence = 42;
  EXPECT_EQ(point_of(requeued), point_of(marked("1")));
}

TEST(JsonPoints, OwnTime_GetsDigitsFromThePayload_UnlessItIsExact) {
  const auto time_of = [](const char* payload, std::uint64_t sequence, bool is_exact = false) {
    DueRecord record = marked(payload, {}, sequence);
    record.envelope.reading = {.is_marked = true, .has_own_time = true, .is_exact = is_exact};
    record.envelope.reading.own_time_ns = 1'700'000'000'000'000'000;
    return time_in(point_of(record)) - record.envelope.reading.own_time_ns;
  };
  EXPECT_EQ(time_of("1", 1), time_of("1", 2));
  EXPECT_NE(time_of("1", 1), time_of("2", 1));
  EXPECT_LT(time_of("2", 1), 1'000'000);
  EXPECT_EQ(time_of("2", 1, true), 0);
}

TEST(JsonPoints, TimeField_KeepsEqualTimesApartAndInOrder_AlsoInARetry) {
  const auto encoder = encoder_of("{ time = 'field:ts' }");
  const auto time_of = [&](std::uint64_t number) {
    const DueRecord record = marked(R"({"ts":1700000000,"on":)" + std::to_string(number % 2) + '}', {}, number);
    Bytes out;
    EXPECT_FALSE(encoder->append({&record, "key"}, record.envelope.payload, out).has_value());
    return time_in(as_text(out));
  };
  std::vector<std::int64_t> times;
  times.reserve(50);
  for (std::uint64_t number = 0; number < 50; ++number) times.push_back(time_of(number));
  EXPECT_EQ(std::ranges::adjacent_find(times, std::greater_equal()), times.end());
  EXPECT_EQ(times.back() / 1'000'000, 1'700'000'000'000);
  for (const std::uint64_t number : {7U, 0U, 49U, 8U}) EXPECT_EQ(time_of(number), times[number]);
}

TEST(JsonPoints, LocalTimeField_NeedsAZone_AndAClock) {
  const std::string plain = "{ time = 'field:t' }", berlin = "{ time = 'field:t', time_zone = 'Europe/Berlin' }";
  DueRecord record = marked(R"({"a":1,"t":"2025-10-26 02:30:00"})");
  EXPECT_EQ(point_of(record, plain),
            "no_time_zone: the values of point.time have no offset; set point.time_zone to their zone");
  EXPECT_NE(point_of(record, berlin).find("too far from the record's time"), std::string::npos);
  record.envelope.origin.timestamp_ns = 1'761'442'201'000'000'000;
  EXPECT_EQ(time_in(point_of(record, berlin)) / 1'000'000, 1'761'442'200'000);  // 01:30 UTC is nearer to the receipt
  EXPECT_EQ(time_in(point_of(marked(R"({"a":1,"t":"1970-01-01T00:00:03"})"), plain)), 1'790'000'000'123'000'042);

  record.envelope.reading.has_waited = true;
  EXPECT_TRUE(point_of(record, berlin).starts_with("rejected: the value of point.time occurs twice"));
  record.envelope.reading.has_own_time = true;
  record.envelope.reading.own_time_ns = 1'761'438'600'000'000'000;
  for (const std::string& table : {plain, berlin})
    EXPECT_EQ(time_in(point_of(record, table)) / 1'000'000, 1'761'438'600'000);
}

// Messages of one subject and time, whose field `id` becomes a tag.
struct TaggedSensors {
  static constexpr const char* kKeys = "{ tags = { sensor = 'field:id' } }";

  DueRecord accept(std::string_view payload) {
    DueRecord record = marked(payload);
    Envelope& envelope = record.envelope;
    record.sequence = ++sequence;
    envelope.origin.sequence = (sequence * 7919) % 101;  // it does not rise across sources and restarts
    envelope.reading.has_own_time = true;
    envelope.reading.settings = 7;
    envelope.reading.own_time_ns = 1'761'438'600'000'000'000;
    const std::string series = dynamic_cast<const PointKeys&>(*encoder).values_of(envelope, "farm").series;
    const std::uint64_t sensor = is_at_hub ? 0 : reading_digest(0, as_bytes(series));
    const std::uint64_t step = intake.place({1, sensor, envelope.reading.own_time_ns, false, envelope.payload}).step;
    envelope.reading.step = step == 0 ? 0 : step + kFinalStep;
    return is_at_hub ? relayed_from("van", record) : record;
  }
  auto send(const DueRecord& record) const {
    Bytes out;
    EXPECT_FALSE(encoder->append({&record, "key"}, record.envelope.payload, out));
    return time_in(std::string(as_text(out).substr(0, out.size() - 1)));
  }

  decltype(encoder_of(kKeys)) encoder = encoder_of(kKeys);
  DistinctTimes intake;
  std::uint64_t sequence = 0;
  bool is_at_hub = false;  // so the intake does not know the keys
};

TEST(JsonPoints, TaggedSensors_KeepTheirPointsInAReplay_InAnyOrder) {
  TaggedSensors sensors;
  std::vector<std::pair<DueRecord, std::int64_t>> sent;
  for (int count = 0; count < 60; ++count) {
    const DueRecord record = sensors.accept(fmt::format(R"({{"id":{},"n":{}}})", count % 3, count));
    sent.emplace(sent.begin(), record, sensors.send(record));
  }
  sensors.encoder = encoder_of(TaggedSensors::kKeys);
  for (auto& [record, time] : sent) {
    record.envelope.reading.settings = 0;
    EXPECT_EQ(sensors.send(record), time);
  }
}

TEST(JsonPoints, TaggedSensorsOfRelease080_KeepTheDigitsThatItGaveThem) {
  TaggedSensors sensors;
  std::int64_t previous[2] = {-1, -1};
  for (std::size_t count = 0; count < 40; ++count) {
    DueRecord record = sensors.accept(fmt::format(R"({{"id":{},"n":{}}})", count % 2, count));
    record.envelope.reading.step %= kFinalStep;
    std::int64_t& digits = previous[count % 2];
    digits = std::max(own_time_digits({}, record.envelope.payload), digits + 1);
    EXPECT_EQ(sensors.send(record) % kMillisecondInNs, digits) << count;
  }
}

TEST(JsonPoints, TimeFieldAtAHub_KeepsLargeGroupsApart_AcrossARestart) {
  std::set<std::int64_t> times;
  for (std::uint64_t first : {0U, 2000U}) {
    const auto encoder = encoder_of("{ time = 'field:ts' }");
    for (std::uint64_t number = first; number < first + 2000; ++number) {
      const DueRecord record = relayed_from("van", marked(fmt::format(R"({{"ts":1700000000,"n":{}}})", number)));
      Bytes out;
      EXPECT_FALSE(encoder->append({&record, "key"}, record.envelope.payload, out).has_value());
      times.insert(time_in(as_text(out)));
    }
  }
  EXPECT_EQ(times.size(), 4000U);
}

TEST(JsonPoints, TimeField_GetsTheDigitsThatTheIntakeHasStored) {
  DueRecord record = marked(R"({"ts":1700000000.000001,"n":1})");
  const std::string keys = "{ time = 'field:ts' }";
  const PointKeyTime exact{1'700'000'000'000'001'000, true};
  EXPECT_TRUE(dynamic_cast<const PointKeys&>(*encoder_of(keys)).values_of(record.envelope, "farm").time == exact);
  record.envelope.reading.step = kFinalStep + 7;
  EXPECT_EQ(time_in(point_of(record, keys)), exact.ns + 7);
}

TEST(JsonPoints, TaggedSensors_KeepTheirOrder_WhateverTheirOrigin) {
  TaggedSensors sensors;
  for (int id = 0; id < 60; ++id) {
    const auto on = sensors.send(sensors.accept(fmt::format(R"({{"id":{},"on":1}})", id)));
    sensors.sequence += 50;
    EXPECT_GT(sensors.send(sensors.accept(fmt::format(R"({{"id":{},"on":0}})", id))), on) << id;
  }
}

TEST(JsonPoints, TaggedSensorsThatRepeatTheirReadings_AddNoPointAfterAReload) {
  TaggedSensors sensors;
  const auto poll = [&] {
    return std::pair{sensors.send(sensors.accept(R"({"id":1,"on":1})")),
                     sensors.send(sensors.accept(R"({"id":2,"on":1})"))};
  };
  const auto first = poll();
  sensors.encoder = encoder_of(TaggedSensors::kKeys);
  EXPECT_EQ(poll(), first);
}

TEST(JsonPoints, TaggedSensors_KeepTheirPointsInALateRefill) {
  TaggedSensors sensors;
  const DueRecord on = sensors.accept(R"({"id":1,"on":1})"), off = sensors.accept(R"({"id":1,"on":0})");
  const std::pair first{sensors.send(on), sensors.send(off)};
  for (int count = 0; count < 9000; ++count) sensors.send(sensors.accept(R"({"id":2,"on":1})"));
  EXPECT_EQ((std::pair{sensors.send(on), sensors.send(off)}), first);
}

TEST(JsonPoints, SensorsThatATagTellsApart_RepeatNoPoint_AndKeepTheirOrder) {
  for (const bool is_at_hub : {false, true}) {
    TaggedSensors sensors;
    sensors.is_at_hub = is_at_hub;
    const auto time_of = [&](std::string_view payload) { return sensors.send(sensors.accept(payload)); };
    const auto poll = [&] { return std::pair{time_of(R"({"id":1,"on":1})"), time_of(R"({"id":2,"on":1})")}; };
    const auto first = poll();
    EXPECT_EQ(poll(), first);
    EXPECT_EQ(first.first / 1'000'000, 1'761'438'600'000);
    const auto off = time_of(R"({"id":1,"on":0})");
    EXPECT_GT(off, first.first);
    EXPECT_GT(poll().first, off);
  }
}

TEST(JsonPoints, RecordThatNamesItsFile_HasThatTagOnce) {
  DueRecord row = marked(R"({"file":3})", dropped_file_headers("field/north 1.csv", 5));
  const std::string end = " 1790000000123000042";
  EXPECT_EQ(point_of(row), "barn,site=farm,subject=barn.7 file=3" + end);
  const std::string own_tag = "{ tags = { logger = 'file' } }", name = "field/north\\ 1.csv";
  EXPECT_EQ(point_of(row, own_tag), "barn,logger=" + name + ",site=farm file=3" + end);
  row.envelope.reading.names_file = true;
  EXPECT_EQ(point_of(row, "{ tags = {} }"), "barn,site=farm,file=" + name + " file_=3" + end);
  EXPECT_EQ(point_of(row, own_tag), "barn,logger=" + name + ",site=farm file=3" + end);
}

TEST(JsonPoints, Query_GivesTags_ButNoCredentialOrWriteParameter) {
  const std::pair<std::string, std::string> cases[] = {
      {"/barn/7?sensor=7&room=cold+store%2C1", ",room=cold\\ store\\,1,sensor=7"},
      {"/barn/7?site=b&time=5&a=1&a=2&debug&empty=&bad=%ff%", ",a=1\\,2,bad=%ff%,debug=true,site_=b,time_=5"},
      {"/barn/7?db=60&p=1013&precision=s&Api_Key=k&access_token=t&pwd=x", ",db=60,p=1013,precision=s"},
      {"/barn/7?u=me&p=secret", ""},
      {"/api/v2/write?org=o&bucket=b&p=secret&db=d&rp=r&line=4", ",line=4"}};
  for (const auto& [target, tags] : cases) {
    DueRecord record = marked("1", {{std::string(kPathHeader), target}});
    EXPECT_EQ(point_of(record), "barn,site=farm,subject=barn.7" + tags + " value=1 1790000000123000042");
    record.envelope.reading.is_marked = false;
    EXPECT_EQ(point_of(record), point_of(reading("1")));
  }
}

TEST(JsonPoints, WrongSettings_AreRefused) {
  for (const char* table :
       {"'m'", "{ measurement = '' }", "{ measurement = 'filed:a' }", "{ tags = { time = 'site' } }",
        "{ tags = { a = 'payload' } }", "{ time = 'site' }", "{ time_zone = 'UTC' }",
        "{ time = 'field:t', time_zone = 'Mars/Base' }", "{ fields = 1 }"}) {
    Findings findings;
    encoder_of(table, findings);
    EXPECT_FALSE(findings.errors().empty()) << table;
  }
}

// The URL's path and query, a space and the body.
std::string written(const HttpTargetOptions& options, const DueRecord& record) {
  const Delivery delivery{&record, "key"};
  const BuiltRequest request = RequestBuilder(options).build({&delivery, 1}).value_or(BuiltRequest());
  return request.url.substr(request.url.find('/', 8)) + ' ' +
         std::string(as_text(request.body.value_or(record.envelope.payload)));
}

TEST(InfluxLines, AddedTimes_AreInNanoseconds_AndOwnTimesKeepTheirValue) {
  HttpTargetOptions options;
  options.url = "https://h/write?db=d&precision=s";
  options.body = HttpBody::influx;
  const DueRecord timed = marked("m a=1 5"), untimed = marked("m a=1");
  EXPECT_EQ(written(options, timed), "/write?db=d&precision=s m a=1 5\n");
  EXPECT_EQ(written(options, untimed), "/write?db=d m a=1 1790000000123456789\n");
  Bytes points;
  const RequestBuilder builder(options);
  EXPECT_NE(builder.batch_key({&timed, "a"}, points), builder.batch_key({&untimed, "b"}, points));
  EXPECT_EQ(written(options, marked("m a=1\nm b=2\nm a=3 -5\r\nm a=4\nm a=5 99999999999\n")),
            "/write?db=d m a=1 1790000000123456789\nm b=2 1790000000123456789\nm a=3 -5000000000\n"
            "m a=4 1790000000123457798\nm a=5 9223372036854775807\n");
  EXPECT_EQ(written(options, marked("m a=1 5", {{std::string(kPathHeader), "/write?precision=ms"}})),
            "/write?db=d m a=1 5000000\n");
}

TEST(InfluxLines, RelayedRequest_GetsTimes_OnlyAtAWritePathOfInfluxDb) {
  HttpTargetOptions options;
  options.url = "https://h{path}{query}";
  for (const std::string path : {"/write?db=d", "/api/v2/write?bucket=b"}) {
    EXPECT_EQ(written(options, marked("m a=1", {{std::string(kPathHeader), path + "&precision=s"}})),
              path + " m a=1 1790000000123456789");
  }
  for (const std::string path : {"/write?precision=s", "/api/v1/prom/write?db=d", "/notes?db=d"})
    EXPECT_EQ(written(options, marked("m a=1", {{std::string(kPathHeader), path}})), path + " m a=1");
}

TEST(InfluxLines, InfluxDb3_IsToldTheUnit_UnlessAllTimesAreTheClients) {
  HttpTargetOptions options;
  options.body = HttpBody::influx;
  options.points = encoder_of("{ tags = {} }");
  const std::string told = "/api/v3/write_lp?db=d&precision=nanosecond ";
  for (const std::string query : {"?db=d", "?precision=auto&db=d", "?db=d&precision=second"}) {
    options.url = "https://h/api/v3/write_lp" + query;
    EXPECT_EQ(written(options, marked("m a=1 5")), "/api/v3/write_lp" + query + " m a=1 5\n");
    EXPECT_EQ(written(options, marked("m a=1")), told + "m a=1 1790000000123456789\n");
    EXPECT_TRUE(written(options, marked("21.5")).starts_with(told));
  }
  options.url = "https://h/api/v3/write_lp?db=d";
  EXPECT_EQ(written(options, marked("m a=1\nm a=2 1700000000\nm a=3 1700000000001\nm a=4 1700000000000000004\n")),
            told +
                "m a=1 1790000000123456789\nm a=2 1700000000000000000\nm a=3 1700000000001000000\n"
                "m a=4 1700000000000000004\n");
}

TEST(JsonPoints, ShareRequestsInNanoseconds_ApartFromLinesAndRejectedRecords) {
  HttpTargetOptions options;
  options.url = "https://h/write?precision=s&db=d";
  options.body = HttpBody::influx;
  options.points = encoder_of("{ tags = {} }");
  const RequestBuilder builder(options);
  const DueRecord first = reading("1", "m", 1), second = reading("{\n\"a\":2}", "m", 2);
  const DueRecord line = reading("m a=3"), broken = reading("{,}");
  const std::vector<Delivery> all{{&first, "a"}, {&second, "b"}, {&line, "c"}, {&broken, "d"}};
  Bytes points;
  const auto key = builder.batch_key(all[0], points);
  EXPECT_TRUE(key && key == builder.batch_key(all[1], points));
  EXPECT_NE(key, builder.batch_key(all[2], points));
  EXPECT_FALSE(builder.batch_key(all[3], points) || builder.build({&all[3], 1}));
  EXPECT_EQ(builder.build({all.data(), 2}).value_or(BuiltRequest()).body, points);
  EXPECT_EQ(builder.rejection(all[3]).reason, Reason::not_json);
  const auto sent = [&](std::span<const Delivery> records) {
    const BuiltRequest request = builder.build(records).value_or(BuiltRequest());
    return request.url + ' ' + std::string(as_text(request.body.value_or(Bytes())));
  };
  EXPECT_EQ(sent({all.data(), 2}),
            "https://h/write?db=d m,site=farm value=1 1790000000123000001\nm,site=farm a=2 1790000000123000002\n");
  EXPECT_EQ(sent({&all[2], 1}), "https://h/write?precision=s&db=d m a=3 1790000000\n");

  DueRecord packed = first;
  packed.envelope.payload = compress(first.envelope.payload, Compression::gzip);
  packed.envelope.headers = {{"Content-Encoding", "gzip"}};
  const Delivery decoded{&packed, "a"};
  EXPECT_EQ(sent({&decoded, 1}), sent({all.data(), 1}));
}

}  // namespace
}  // namespace holdfast
