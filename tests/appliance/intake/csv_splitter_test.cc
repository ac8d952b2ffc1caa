// CSV files in the shapes that loggers write, whole and while they grow.
#include "appliance/intake/rows/csv_splitter.h"

#include <gtest/gtest.h>

#include "appliance/intake/rows/undecoded_row.h"
#include "crypto/text.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {
namespace {

using namespace std::string_literals;

// Each row as "LINE PAYLOAD\n", with '!' before a bad one.
std::string rows_of(std::string_view text, const CsvOptions& options = {}, bool ended = true) {
  auto opened = CsvSplitter::open(options, text, ended);
  if (!opened) return "blocked";
  std::optional<CsvSplitter>& splitter = *opened;
  if (!splitter) return "";
  std::string rows;
  std::string_view rest = text.substr(splitter->layout().data_offset);
  for (std::uint64_t line = splitter->layout().data_line; const auto row = splitter->next(rest, line, ended);)
    rows.append(std::to_string(row->line)).append(row->problem == nullptr ? " " : " !").append(as_text(row->payload)) +=
        '\n';
  return rows;
}

std::string joined(std::initializer_list<std::string_view> lines) {
  std::string text;
  for (const std::string_view line : lines) text.append(line) += '\n';
  return text;
}

std::string times(std::size_t count, std::string_view part) {
  std::string text;
  while (count-- > 0) text += part;
  return text;
}

CsvOptions encoded_as(std::string_view name) {
  CsvOptions options;
  options.encoding = Charset::named(name).value();
  return options;
}

// The text in each encoding, with the settings for it, and with each line ending. It has only characters of Latin-1.
std::vector<std::pair<std::string, CsvOptions>> encodings_of(std::string_view text) {
  std::string cr(text), crlf, latin, little = "\xff\xfe", big = "\xfe\xff";
  if (text.find('"') == std::string_view::npos) std::ranges::replace(cr, '\n', '\r');
  for (const char c : text) crlf.append(c == '\n' ? "\r" : "") += c;
  for (std::string_view rest = crlf; !rest.empty(); rest.remove_prefix(utf8_length(rest))) {
    const auto c = static_cast<char>(code_point_of(rest.substr(0, utf8_length(rest))));
    latin += c;
    little += {c, '\0'};
    big += {'\0', c};
  }
  const CsvOptions none, western = encoded_as("windows-1252");
  return {{std::string(text), none},
          {crlf, none},
          {cr, none},
          {std::string(kUtf8Bom) + crlf, western},
          {latin, western},
          {little, none},
          {big, western},
          {little.substr(2), encoded_as("UTF-16LE")},
          {big.substr(2), encoded_as("utf-16be")}};
}

struct Sample {
  std::string text, rows;
};

std::vector<Sample> logger_samples() {
  return {
      {joined({R"("TOA5","mast","CR300","17")", R"("TIMESTAMP","RECORD","Wind")", R"("TS","RN","m/s")",
               R"("","","Avg")", R"("2026-03-01 10:00:00",0,4.25)", R"("2026-03-01 10:10:00",1,"NAN")"}),
       joined({R"(5 {"TIMESTAMP":"2026-03-01 10:00:00","RECORD":0,"Wind":4.25})",
               R"(6 {"TIMESTAMP":"2026-03-01 10:10:00","RECORD":1,"Wind":null})"})},
      {"TOA5;mast;;\nAt;Wind;;\nTS;m/s;;\n;;;\n01/03/2026;4,5;;\n", joined({R"(5 {"At":"01/03/2026","Wind":4.5})"})},
      {joined({R"("Plot: pond")", R"("Date, GMT-04:00","Temp, °C","Depth")", "03/01/26 11:25:04,4.70,"}),
       joined({R"(3 {"Date, GMT-04:00":"03/01/26 11:25:04","Temp, °C":4.70,"Depth":null})"})},
      {"Serial:\n4711\nOffset: 0,5 cm\nUNIT: °C\nDate;Time;Level\n2026/03/01;19:00:00;181,03\n",
       joined({R"(6 {"Date":"2026/03/01","Time":"19:00:00","Level":181.03})"})},
      {"12-3456\nREV: 2.1\nTime,  Volts,  Oxygen\n1772359200,+3.50, +9.125\n",
       joined({R"(4 {"Time":1772359200,"Volts":3.50,"Oxygen":9.125})"})},
      {"Model:\tX\nHEAD\tSecs\tTemp\tSum\nUNIT\ts\t°C\tSum\n\nDATA\t17\t4.5\t26\n",
       joined({R"(5 {"HEAD":"DATA","Secs":17,"Temp":4.5,"Sum":26})"})},
      {"n\tnote\n1\t\"two\nlines, \"\"quoted\"\"\"\n2\t5\" pipe\n",
       joined({R"(2 {"n":1,"note":"two\nlines, \"quoted\""})", R"(4 {"n":2,"note":"5\" pipe"})"})}};
}

TEST(CsvDelimiter, CommasInNames_DoNotSplitAFileWhoseFirstRowLacksValues) {
  CsvOptions numbered;
  numbered.header_line = 1;
  for (const char* text : {"Time, UTC;Level, m;Temp, C;Air, C\n2026-03-01 10:00;1.5;;\n",
                           "Time, UTC;Level, m;Temp, C;Air, C\n2026-03-01 10:00;1,5;;\n",
                           "Time, UTC;Level, m;Temp, C;Air, C\n2026-03-01 10:00;1,5\n",
                           "Time, UTC\tLevel, m\tTemp, C\tAir, C\n2026-03-01 10:00\t1.5\t\t\n"}) {
    for (const CsvOptions& options : {CsvOptions(), numbered}) {
      EXPECT_EQ(rows_of(text, options),
                joined({R"(2 {"Time, UTC":"2026-03-01 10:00","Level, m":1.5,"Temp, C":null,"Air, C":null})"}))
          << text;
    }
  }
}

TEST(CsvDelimiter, FirstRowWithOnlyATime_LeavesTheChoiceToTheNext) {
  const std::string rows = joined({R"(2 {"Time, UTC":"10:00","A, m":null})", R"(3 {"Time, UTC":"10:15","A, m":1.5})"});
  EXPECT_EQ(rows_of("Time, UTC;A, m\n10:00\n10:15;1,5\n"), rows);
  EXPECT_EQ(
      rows_of("t,a,note; b\n10:00,,started; ok\n10:15,1.5,ok\n"),
      joined({R"(2 {"t":"10:00","a":null,"note; b":"started; ok"})", R"(3 {"t":"10:15","a":1.5,"note; b":"ok"})"}));
}

TEST(CsvDelimiter, RemarkOrTitleWithAnotherDelimiter_IsNoHeader) {
  struct Case {
    std::string header, row, remark;
  };
  const std::vector<Case> cases{{"time,level\n", "10:00,1.5\n", "sensor replaced; new one is S2\n"},
                                {"time,level\n", "10:00,1.5\n", "sensor\treplaced\tby\tS2\n"},
                                {"time;level\n", "10:00;1.5\n", "sensor replaced, new one, S2\n"},
                                {"time;level\n", "10:00;1,5\n", "sensor replaced, new one, S2\n"}};
  for (const auto& [header, row, remark] : cases) {
    for (const std::size_t above : {0U, 1U, 30U}) {
      std::string expected;
      for (std::size_t line = 2; line <= above + 3; ++line)
        if (line != above + 2) expected.append(std::to_string(line)) += " {\"time\":\"10:00\",\"level\":1.5}\n";
      EXPECT_EQ(rows_of(std::string(header).append(times(above, row)).append(remark).append(row)), expected) << remark;
    }
    EXPECT_EQ(rows_of(std::string(remark).append(header).append(row)), joined({R"(3 {"time":"10:00","level":1.5})"}));
  }
  for (const char* text : {"n,v\n1.5,2.5\na; b; c\n3.5,4.5\n", "n,v\n1.5,2.5\n3.5,4.5\na; b; c\n"})
    EXPECT_TRUE(rows_of(text, {}, false).ends_with("\"v\":4.5}\n")) << text;
  EXPECT_EQ(rows_of("time|level\n10:00|1\nreplaced, see log\n10:01|2\n"), "blocked");
  EXPECT_EQ(rows_of("time level\n10:00 1\nreplaced, see log\n10:01 2\n"), "blocked");
  EXPECT_EQ(rows_of("t,v\n2026-03-02 10:00\n"), joined({R"(2 {"t":"2026-03-02 10:00","v":null})"}));
}

TEST(CsvDelimiter, OtherDelimitersInNamesAndNotes_StayText) {
  CsvOptions numbered;
  numbered.header_line = 1;
  const std::vector<Sample> samples{
      {"Time,Level (m; raw),Note,Temp\n10:00,1.5,,\n",
       R"x({"Time":"10:00","Level (m; raw)":1.5,"Note":null,"Temp":null})x"},
      {"Zeit;Pegel, m;Temp, C;Notiz\n10:00;1,5;4,2;\n",
       R"({"Zeit":"10:00","Pegel, m":1.5,"Temp, C":4.2,"Notiz":null})"},
      {"A, m;B, m;C, m\n1,5;2,5\n", R"({"A, m":1.5,"B, m":2.5,"C, m":null})"},
      {"time,level (m; NN),note\n10:00,1.5,a; b\n", R"x({"time":"10:00","level (m; NN)":1.5,"note":"a; b"})x"},
      {"time; UTC,level; m,note; a; b\n10:00,1.5,ok\n", R"({"time; UTC":"10:00","level; m":1.5,"note; a; b":"ok"})"},
      {"Time;Position (x,y,z)\n10:00;1,2,3\n", R"x({"Time":"10:00","Position (x,y,z)":"1,2,3"})x"},
      {"Time, UTC;Level, m\n01.03.2026, 10:00;1,5\n", R"({"Time, UTC":"01.03.2026, 10:00","Level, m":1.5})"}};
  for (const auto& [text, row] : samples) {
    for (const CsvOptions& options : {CsvOptions(), numbered}) EXPECT_EQ(rows_of(text, options), "2 " + row + '\n');
  }
}

TEST(CsvSplitter, LoggerFiles_NeedNoSetting_ButTheirEncoding) {
  for (const Sample& sample : logger_samples()) {
    for (const auto& [text, options] : encodings_of(sample.text))
      EXPECT_EQ(rows_of(text, options), sample.rows) << text;
  }
}

TEST(CsvSplitter, GrowingFile_NeverGivesAWrongRowOrAnError) {
  for (const Sample& sample : logger_samples()) {
    for (const auto& [text, options] : encodings_of(sample.text)) {
      for (std::size_t size = 0; size < text.size(); ++size) {
        const std::string rows = rows_of(text.substr(0, size), options, false);
        ASSERT_TRUE(sample.rows.starts_with(rows) && rows != sample.rows) << rows << " from " << text.substr(0, size);
      }
      EXPECT_EQ(rows_of(text, options, false), sample.rows);
    }
  }
}

TEST(CsvSplitter, HeaderThatAwaitsItsFirstRow_IsNotMissing) {
  const auto lacks_header = [](std::string_view text) {
    std::optional<Error> missing;
    EXPECT_TRUE(CsvSplitter::open({}, text, false, &missing).ok()) << text;
    return missing.has_value();
  };
  for (const Sample& sample : logger_samples()) {
    std::size_t first_row = 0;
    for (int line = std::stoi(sample.rows); line > 1; --line) first_row = sample.text.find('\n', first_row) + 1;
    EXPECT_FALSE(lacks_header(sample.text.substr(0, first_row))) << sample.text;
  }
  EXPECT_FALSE(lacks_header("Serial,1234\nSite,Mill\nInterval,60\nTime,Level,Temp\n"));
  EXPECT_TRUE(lacks_header("2026-03-01 06:00,1.5\n"));
}

TEST(CsvSplitter, FirstHeaderWithoutRows_RenamesTheColumnsWhenItReturns) {
  EXPECT_EQ(rows_of("a,b\nb,a\n1,2\na,b\n3,4\n"), "blocked");
  EXPECT_EQ(rows_of("a,c\na,b,c\n1,2,3\na,c\n4,5\n"), joined({R"(3 {"a":1,"b":2,"c":3})", R"(5 {"a":4,"c":5})"}));
}

TEST(CsvSplitter, RestartOfTheLogger_RepeatsOnlyItsRows) {
  for (const Sample& sample : logger_samples()) {
    const std::string rows = rows_of(sample.text + "\0\0\0\n \n"s + std::string(kUtf8Bom) + sample.text + '\x1a');
    EXPECT_EQ(std::ranges::count(rows, '\n'), 2 * std::ranges::count(sample.rows, '\n')) << rows;
  }
  EXPECT_EQ(rows_of("a,b\na,b\n1,2\n"), joined({R"(3 {"a":1,"b":2})"}));
}

TEST(CsvSplitter, Cell_KeepsItsDigits_OrStaysText) {
  CsvOptions options;
  options.missing = {"-9999"};
  const auto expect = [&](const std::string& cell, const std::string& json) {
    EXPECT_EQ(rows_of("n;v\n1;" + cell, options), R"(2 {"n":1,"v":)" + json + "}\n");
  };
  for (const char* same : {"0", "-0.50", "1E+05", "123456789012345", "0.12345678901234567890"}) expect(same, same);
  for (const char* none : {"", " ", "nAn", "-nan", "1.#QNAN", "-1.#IND", "-9999", R"("")"}) expect(none, "null");
  for (const char* text : {"007", "1234567890123456", "12E4567", "1.23,5", "1,2,3", "0.234.567", "-", ".", "1e", "true",
                           "0x1f", "192.168.178.100", "602 123 456", "13.03.2026", "1'234,567.5", "450 ml"})
    expect(text, "\""s + text + '"');
  expect("-.5", "-0.5");
  expect("−1,21", "-1.21");
  expect("007,5", "7.5");
  expect("5.", "5");
  expect("09", "9");
  expect("-007", "-7");
  for (const char* grouped : {"1,234.5", "1.234,5", "1 234,5", "1\u00a0234,5", "1\u202f234,5", "1'234.5"})
    expect(grouped, "1234.5");
  for (const char* grouped : {"1.234.567", "1,234,567", "1\u00a0234\u00a0567"}) expect(grouped, "1234567");
  expect("1.000.500.000", "1000500000");
}

// The values of the column `v`, or "blocked". Each argument is a row.
std::string values_of(char delimiter, std::initializer_list<std::string> rows, const CsvOptions& options = {}) {
  std::string text = "a"s + delimiter + "v\n", values;
  for (const std::string& row : rows) text.append(row) += '\n';
  const std::string read = rows_of(text, options);
  for (std::size_t at = 0; (at = read.find("\"v\":", at)) != std::string::npos; at += 4)
    values.append(values.empty() ? "" : " ").append(read, at + 4, read.find("}\n", at) - at - 4);
  return values.empty() ? read : values;
}

TEST(CsvSplitter, DecimalMark_OfTheFirstLines_HoldsForEveryRow) {
  EXPECT_EQ(values_of(';', {"21;998", "21;1.004", "21,5;1.012"}), "998 1004 1012");
  EXPECT_EQ(values_of('\t', {"21\t998", "21\t1,004", "21.5\t12,346"}), "998 1004 12346");
  EXPECT_EQ(values_of('\t', {"21\t12,345", "21,5\t12,346"}), "12.345 12.346");
  EXPECT_EQ(values_of(',', {"1,998", R"(2,"1,004")", R"(3,"1,234.5")"}), "998 1004 1234.5");
  EXPECT_EQ(values_of(',', {R"(1,"12,345")", R"(2,"1,5")"}), R"("12,345" "1,5")");
  EXPECT_EQ(values_of(',', {R"(1.5,"1,2")"}), R"("1,2")");
  for (const std::string certain : {"0.234", "-.234", "1234.567", "1.2345"})
    EXPECT_EQ(values_of(';', {"1;998", "1;1.004", certain + ";1,012"}), "998 1.004 1012") << certain;
}

TEST(CsvSplitter, OtherMark_SeparatesThousands_OnlyInAColumnThatShowsIt) {
  EXPECT_EQ(rows_of("t;wh;lat\n1,5;998;52.520\n1,5;1.004;13.405\n"),
            joined({R"(2 {"t":1.5,"wh":998,"lat":"52.520"})", R"(3 {"t":1.5,"wh":1004,"lat":"13.405"})"}));
  EXPECT_EQ(values_of(';', {"1;12.345", "1;1.234,5"}), "12345 1234.5");
  EXPECT_EQ(values_of(';', {"1,5;998", "1;1.004", "1;12.4"}), R"(998 "1.004" "12.4")");
  EXPECT_EQ(values_of(';', {"1;1,5", "1;1.750", "1;12"}), R"(1.5 "1.750" 12)");
  EXPECT_EQ(values_of(';', {"1,5;100", "1;99.875"}), R"(100 "99.875")");
  const std::string night = times(100, "1,5;0\n") + "1;998";
  EXPECT_TRUE(
      values_of(';', {night, "1;1.004", "1;45.000", "1;1.5", "1;1.004"}).ends_with(R"(998 1004 45000 "1.5" "1.004")"));
  EXPECT_TRUE(rows_of("t;wh;v\n1,5;998;1\nt;v;wh\n1,5;3.301;5\n").ends_with("\"v\":\"3.301\",\"wh\":5}\n"));
}

TEST(CsvSplitter, QuotedList_StaysText) {
  CsvOptions point;
  point.decimal = '.';
  for (const CsvOptions& options : {CsvOptions(), point}) {
    EXPECT_EQ(values_of(',', {R"(1,"101,102")", R"(2,"7,8")"}, options), R"("101,102" "7,8")");
    EXPECT_EQ(values_of(',', {R"(1,"101,102")", R"(2,"101,102,103")", "3,104"}, options),
              R"("101,102" "101,102,103" 104)");
    EXPECT_EQ(values_of(',', {"1,3", R"(2,"1,2")"}, options), R"(3 "1,2")");
  }
}

TEST(CsvSplitter, ColourOrListOfThree_StaysText) {
  EXPECT_EQ(values_of(',', {R"(1,"255,128,100")", R"(2,"64,128,255")"}), R"("255,128,100" "64,128,255")");
  EXPECT_EQ(values_of(',', {R"(1,"12,300,400")", R"(2,"0,0,0")"}), R"("12,300,400" "0,0,0")");
  EXPECT_EQ(values_of(';', {"64,128,255;20", "64,128,255;20,5"}), "20 20.5");
  EXPECT_EQ(values_of(',', {R"(1,"1,128,255")", R"(2,"1,128,256")"}), "1128255 1128256");
  EXPECT_EQ(values_of(',', {R"(1,"1,000,000")"}), "1000000");
}

TEST(CsvSplitter, DecimalCommaInAnotherColumn_LeavesOnlyCertainThousands) {
  EXPECT_EQ(values_of(',', {R"("21,5",230)", R"("21,6","1,125")"}), R"(230 "1,125")");
  EXPECT_TRUE(values_of(',', {times(100, "21,230\n") + R"("21,5",230)", R"(21,"1,125")"}).ends_with(R"( "1,125")"));
  EXPECT_EQ(values_of(',', {R"("1,2","1,234.5")", R"(3,"1,125")"}), "1234.5 1125");
}

TEST(CsvSplitter, FractionWithTheOtherMark_StaysText_AndBlocksNothing) {
  EXPECT_EQ(rows_of("v;lat\n1,5;52.5201\n2;52.5202\n"),
            joined({R"(2 {"v":1.5,"lat":"52.5201"})", R"(3 {"v":2,"lat":"52.5202"})"}));
  EXPECT_EQ(values_of(';', {"1;1,5", "2;1.7", "3;1,6"}), R"(1.5 "1.7" 1.6)");
  EXPECT_EQ(values_of(';', {"1;1.7", "2;1,5", "3;1,6"}), R"("1.7" 1.5 1.6)");
  EXPECT_EQ(values_of(';', {"1;1.5", "2;1,2"}), R"(1.5 "1,2")");
  EXPECT_TRUE(rows_of("Datum;Uhr;v\n2.3.2026;10.00;0\n2.3.2026;10.15;1,5\n").ends_with("\"10.15\",\"v\":1.5}\n"));
}

TEST(CsvSplitter, FileThatContradictsTheSetMark_IsBlocked) {
  CsvOptions point, comma;
  point.decimal = '.';
  comma.decimal = ',';
  EXPECT_TRUE(CsvSplitter::open(comma, "a;v\n1;12.345\n2;12.4\n", true)
                  .error()
                  .text.starts_with("line 3 has a number with another"));
  EXPECT_EQ(values_of(';', {"21,5;998", "21;1.004"}, point), "blocked");
  EXPECT_EQ(values_of(';', {"1,5;12.345", "2;12.4"}, comma), R"("12.345" "12.4")");
  EXPECT_EQ(values_of(';', {"52.5201;0", "52.5202;9,182"}, comma), "0 9.182");
}

TEST(CsvSplitter, ThreeDecimals_NeedNoSetting) {
  for (const char delimiter : {',', ';', '\t'})
    EXPECT_EQ(values_of(delimiter, {"1"s + delimiter + '0', "2"s + delimiter + "12.345"}), "0 12.345");
  for (const std::string whole : {"-9999", "-999", "12", "999"})
    EXPECT_EQ(values_of('\t', {"1\t12.345", "2\t" + whole}), "12.345 " + whole);
  EXPECT_EQ(values_of(';', {"1;12", "2;12,345"}), "12 12.345");
}

TEST(CsvSplitter, UnclearDecimalMark_BlocksTheFile_UntilItIsSet) {
  CsvOptions point, comma;
  point.decimal = '.';
  comma.decimal = ',';
  const auto expect = [&](char delimiter, std::initializer_list<std::string> rows, const char* with_point,
                          const char* with_comma) {
    EXPECT_EQ(values_of(delimiter, rows), "blocked") << with_point;
    EXPECT_EQ(values_of(delimiter, rows, point), with_point);
    EXPECT_EQ(values_of(delimiter, rows, comma), with_comma);
  };
  expect(';', {"1;998", "2;1.004"}, "998 1.004", "998 1004");
  expect('\t', {"1\t12,345"}, R"("12,345")", "12.345");
  expect(';', {"1.5;998", "1,5;1.004"}, "998 1.004", "998 1004");
  expect(';', {"1;1.004", "2;1,004"}, R"(1.004 "1,004")", R"("1.004" 1.004)");
  expect(',', {R"("1,2",998)", "2,1.004"}, "998 1.004", "998 1004");
  EXPECT_TRUE(CsvSplitter::open({}, "a;v\n1;998\n2;1.004\n", true).error().text.starts_with("line 3 has a number"));
}

TEST(CsvSplitter, DecimalMark_BelowTheFirstLines_HoldsOrStopsTheFile) {
  const std::string whole = times(99, "1;998\n") + "1;998";
  EXPECT_TRUE(values_of(';', {whole, "1;0,2", "1;1.004", "1;1.5"}).ends_with(R"(998 0.2 1004 "1.5")"));
  const std::string text = "a;v\n" + whole + "\n1;1.004\n";
  CsvSplitter splitter = CsvSplitter::open({}, text, true)->value();
  EXPECT_EQ(splitter.decimal(), std::nullopt);
  std::string_view rest = std::string_view(text).substr(splitter.layout().data_offset);
  for (std::uint64_t line = 2; const auto row = splitter.next(rest, line, true);)
    EXPECT_EQ(row->blocks_file != nullptr, row->line == 102) << row->line;
}

TEST(CsvSplitter, LeadingZeros_MarkAnIdentifier_UnlessAllNumbersHaveThem) {
  EXPECT_EQ(rows_of("id,t,h\n007,07.5,09\n"), joined({R"(2 {"id":"007","t":7.5,"h":9})"}));
  EXPECT_EQ(rows_of("id,a,b,serial\n007,01.5,02.5,0012\n"),
            joined({R"(2 {"id":"007","a":1.5,"b":2.5,"serial":"0012"})"}));
  EXPECT_EQ(
      rows_of("ppm,t,h,a,b\n00408,+00.0,000.5,0000,0000\n00416,+12.0,100.5,0000,0004\n"),
      joined({R"(2 {"ppm":408,"t":0.0,"h":0.5,"a":0,"b":0})", R"(3 {"ppm":416,"t":12.0,"h":100.5,"a":0,"b":4})"}));
}

TEST(CsvSplitter, RowWithoutTheDateOfTheOthers_IsQuarantined) {
  const auto quarantines = [](const std::string& table, const std::string& line) {
    return rows_of(table + line + '\n').ends_with(" !" + line + '\n');
  };
  for (const std::string time : {"2026-03-02", "13.03.2026 10:00", "10:00", "1772359200"}) {
    for (const std::size_t rows : {3U, 200U}) {
      const std::string table = "Time,Wh\n" + times(rows, time + ",5\n");
      for (const char* line : {"Total,3702", ",3702", "Sum 2026,3702 Wh"})
        EXPECT_TRUE(quarantines(table, line)) << line;
      for (const char* line : {"WARN,timeout", "Mon Mar  2 10:01:00 2026,5"}) EXPECT_FALSE(quarantines(table, line));
    }
  }
  EXPECT_TRUE(quarantines("Day,Wh\n2026-03-02,5\n", "Total,5"));
  EXPECT_TRUE(quarantines("No,Date,Wh\n" + times(3, "1,2026-03-02,5\n"), "Total,,15"));
  EXPECT_FALSE(quarantines("Order,Shipped,Sum\n" + times(3, "1,2026-03-02,5\n"), "2,,5"));
  EXPECT_FALSE(quarantines("Date,Item,N\n2026-03-02,Tea,4\n", ",Cake,2"));
  EXPECT_FALSE(quarantines("Date,Item,N\n" + times(3, "2026-03-02,Tea,4\n,Jam,1\n"), ",Cake,2"));
}

struct EncodedName {
  const char* encoding;
  std::string bytes, text;
};

// In Shift-JIS, the second bytes of these characters are '\\' and '|'.
std::vector<EncodedName> encoded_names() {
  return {{"windows-1250", "D\xec\xe8\xedn", "Děčín"},
          {"windows-1251", "\xcf\xf1\xea\xee\xe2", "Псков"},
          {"Shift_JIS", "\x95\x5c\x83\x7c\x83\x5c", "表ポソ"},
          {"shift-jis", "\x87\x40~", "①~"},
          {"EUC-KR", "\x8c\x63\xb9\xe6", "똠방"},
          {"windows-1255", "\xe0\xe1", "אב"}};
}

TEST(CsvSplitter, Utf16KeyThatDoesNotFit_BlocksAGrowingFile) {
  const std::string text = "n,v\r\n1,2\r\n";
  const std::string little = encode_as_utf16(text, TextEncoding::utf16_le);
  const std::string big = encode_as_utf16(text, TextEncoding::utf16_be);
  const auto problem = [](const std::string& file, const char* encoding) {
    const auto opened = CsvSplitter::open(encoded_as(encoding), file, false);
    return opened.ok() ? "" : opened.error().text;
  };
  EXPECT_TRUE(problem(big, "UTF-16").ends_with(R"(to "UTF-16BE")"));
  EXPECT_TRUE(problem(little, "UTF-16BE").ends_with(R"(to "UTF-16LE")"));
  EXPECT_TRUE(problem(text, "UTF-16LE").starts_with("the text is not UTF-16"));
  EXPECT_EQ(problem(little, "UTF-16"), "");
  EXPECT_EQ(problem(big, "UTF-16BE"), "");
  EXPECT_EQ(problem("\xfe\xff" + big, "UTF-16LE"), "");
}

TEST(CsvSplitter, OtherEncoding_IsRightWithItsKey_AndBlocksTheFileWithout) {
  for (const auto& [encoding, bytes, text] : encoded_names()) {
    CsvOptions options = encoded_as(encoding);
    options.delimiter = '|';
    EXPECT_EQ(rows_of(joined({"n|" + bytes, "1|" + bytes}), options),
              joined({R"(2 {"n":1,")"s.append(text).append(R"(":")").append(text).append("\"}")}));
    for (const std::string& file : {joined({"n;" + bytes, "1;2"}), joined({"n;v", "1;" + bytes})}) {
      const auto opened = CsvSplitter::open({}, file, true);
      ASSERT_FALSE(opened.ok());
      EXPECT_NE(opened.error().text.find("is not valid UTF-8; set the source's `encoding`"), std::string::npos);
    }
  }
  EXPECT_EQ(rows_of("UNIT: \xb0\nn;v\n1;2\n"), joined({R"(3 {"n":1,"v":2})"})) << "titles keep their bytes";
  for (const std::string& unmarked : {"n\0;\0v\0\n\0"s, "\x14\x04\x30\x04;\0v\0\n\0\x31\0;\0\x32\0\n\0"s})
    EXPECT_NE(CsvSplitter::open({}, unmarked, true).error().text.find("`encoding`"), std::string::npos);
  for (const char* name : {"", "klingon", "UTF-32", "IBM037", "latin1//IGNORE"}) EXPECT_FALSE(Charset::named(name));
  EXPECT_TRUE(Charset::named("utf8")->is_utf8());
}

TEST(CsvSplitter, StatedEncoding_HoldsForBytesThatAreValidUtf8_UnlessTheFileHasAMark) {
  for (const char* name : {"windows-1252", "cp1252", "ISO-8859-1", "latin1", "ISO-8859-15"}) {
    for (const char* file : {"\357\273\277Ø°C,at\n1,Mühle\n", "\330\260C,at\n1,M\374hle\n"})
      EXPECT_EQ(rows_of(file, encoded_as(name)), joined({R"(2 {"Ø°C":1,"at":"Mühle"})"})) << name;
  }
  EXPECT_EQ(rows_of("n,at\n1,\xd0\xb8\n", encoded_as("windows-1251")), joined({R"(2 {"n":1,"at":"Рё"})"}));
  EXPECT_EQ(rows_of("n,at\n1,\xd9\x8e\n", encoded_as("windows-1250")), joined({R"(2 {"n":1,"at":"ŮŽ"})"}));
}

TEST(CsvSplitter, UndecodableRow_IsRightOnceTheKeyIsSet) {
  for (const auto& [encoding, bytes, text] : encoded_names()) {
    CsvOptions without, with = encoded_as(encoding);
    without.delimiter = '|';
    const std::string rows = rows_of(joined({"°C|at|n", "1,5|x|1", "2,5|" + bytes + "|1.004,5"}), without);
    const std::string_view stored = trim_blanks(std::string_view(rows).substr(rows.find("\n3 ") + 3));
    EXPECT_TRUE(is_utf8(stored));
    EXPECT_NE(decode_stored_row(without, as_bytes(stored)).error().text.find("`encoding`"), std::string::npos);
    EXPECT_EQ(as_text(decode_stored_row(with, as_bytes(stored))->value()),
              R"({"°C":2.5,"at":")" + text + R"(","n":1004.5})");
    EXPECT_EQ(as_text(decode_stored_line(with.encoding, as_bytes(bytes))->value()), text);
    EXPECT_FALSE(decode_stored_line(with.encoding, as_bytes(text))->has_value());
  }
}

TEST(CsvSplitter, UndecodableLaterHeader_StopsTheFile) {
  const std::string text = "t,a,b\n1,2,3\nt,a,\xb0\n4,5,6\n";
  CsvSplitter splitter = CsvSplitter::open({}, text, true)->value();
  std::string_view rest = std::string_view(text).substr(splitter.layout().data_offset);
  std::uint64_t line = 2;
  EXPECT_EQ(splitter.next(rest, line, true)->blocks_file, nullptr);
  EXPECT_NE(splitter.next(rest, line, true)->blocks_file, nullptr);
}

TEST(CsvSplitter, NumbersOfTheColumns_AboveTheirNames_AreATitle) {
  EXPECT_EQ(rows_of("SN:,17\n1,2,4\nTIME STAMP,a,b\n00:03,1,2\n"), joined({R"(4 {"TIME STAMP":"00:03","a":1,"b":2})"}));
}

TEST(CsvSplitter, Names_AreUnique_AndMayContainOtherDelimiters) {
  EXPECT_EQ(rows_of(",a,a,a_2,a,,\n1,2,3,4\n"), joined({R"(2 {"column_1":1,"a":2,"a_3":3,"a_2":4,"a_4":null})"}));
  EXPECT_EQ(rows_of("h, m;t, C\n1,5;2,5\n"), joined({R"(2 {"h, m":1.5,"t, C":2.5})"}));
  EXPECT_EQ(rows_of("0-10cm,\t2.5um\n1,\t2\n"), joined({R"(2 {"0-10cm":1,"2.5um":2})"}));
}

TEST(CsvSplitter, BadRow_IsKeptUnchanged_AndCostsNoOtherRow) {
  EXPECT_EQ(rows_of("a,b\n1,2,,\n3, 4,°\n5,\"torn\n6,\"x\"\n7,\"open"),
            joined({R"(2 {"a":1,"b":2})", "3 !3, 4,°", R"(4 !5,"torn)", R"(5 {"a":6,"b":"x"})", R"(6 !7,"open)"}));
  const std::string open = "a,b\n1,2\n3,\"x" + times(19, "\n"), first = joined({R"(2 {"a":1,"b":2})"});
  EXPECT_EQ(rows_of(open, {}, false), first);
  EXPECT_EQ(rows_of(open + "\"\n", {}, false), first + joined({R"(3 {"a":3,"b":"x"})"}));
  EXPECT_EQ(rows_of(open + "4,5\n", {}, false), first + joined({R"(3 !3,"x)", R"(22 {"a":4,"b":5})"}));
}

TEST(CsvSplitter, FileWithoutAClearHeader_IsBlocked_ButOneWithoutRowsIsEmpty) {
  for (const std::string& text :
       {"1,2\n3,4\n"s, "name,town\nAda,Ely\n"s, "Site,Mill\nat,level\n1,2\n"s, "level\n1\n2\n"s,
        "1,2\n3,4\nend,of,file\n"s, times(100, "title\n") + "a,b\n1,2\n", "\x1f\x8b\x08 "s,
        times(kMaxCsvColumns, "a,") + "a\n1\n", times(kCsvStartBytes + 1, "a")}) {
    for (const bool ended : {true, false}) EXPECT_EQ(rows_of(text, {}, ended), "blocked") << text.substr(0, 40);
  }
  EXPECT_EQ(rows_of("a,b\rx,y\r"), "blocked");
  EXPECT_EQ(rows_of("Well,Mill\nDepth,45.1\n\nTime,Level,Temp\n"), "blocked");
  EXPECT_EQ(rows_of("name,sex\nAda,m\nBob,5\n"), "blocked");
  EXPECT_NE(CsvSplitter::open({}, "1,2\n", true).error().text.find("header_line"), std::string::npos);
  for (const char* text : {"", "\n\n", "a,b", "title\na;b\n\n", "TOA5,x\na,b\nTS,m\n,Avg\n"})
    EXPECT_EQ(rows_of(text), "");
  EXPECT_TRUE(rows_of(times(kMaxCsvColumns, "a,") + "\n1\n").ends_with("\"a_4096\":null}\n"));
}

TEST(CsvSplitter, WiderLineBelowRows_DoesNotMakeThemTitles) {
  const std::string table = "a,b\n1,2\n3,4\n", rows = joined({R"(2 {"a":1,"b":2})", R"(3 {"a":3,"b":4})"});
  for (const bool ended : {true, false}) {
    EXPECT_EQ(rows_of("a,b\n1,2\na,c,b\n3,4,5\n", {}, ended),
              joined({R"(2 {"a":1,"b":2})", R"(4 {"a":3,"c":4,"b":5})"}));
    EXPECT_EQ(rows_of(table + "x,y,z\n", {}, ended), rows + "4 !x,y,z\n");
    EXPECT_EQ(rows_of(table + "x,y,z\n5,6\n", {}, ended), rows + joined({"4 !x,y,z", R"(5 {"a":5,"b":6})"}));
    EXPECT_EQ(rows_of(table + "x,y,z\n5,6,7\n", {}, ended), "blocked");
    for (const std::string titles :
         {"Site,Mill\nSerial,7\nRate,60\n", "Channel,Unit\n1,m\n2,V\n", "lat,lon\n52,13\n\n"})
      EXPECT_EQ(rows_of(titles + "x,y,z\n5,6,7\n", {}, ended), joined({R"(5 {"x":5,"y":6,"z":7})"}));
  }
}

TEST(CsvSplitter, LaterHeader_RenamesTheColumns) {
  for (const bool ended : {true, false}) {
    EXPECT_EQ(
        rows_of("t,temp,level\n1,2,3\nt,level\ns,m\n4,5\nt,flow,rain,wind\n6,7,8,9\nt,temp,level\n1,2\n", {}, ended),
        joined({R"(2 {"t":1,"temp":2,"level":3})", R"(5 {"t":4,"level":5})", R"(7 {"t":6,"flow":7,"rain":8,"wind":9})",
                R"(9 {"t":1,"temp":2,"level":null})"}));
    EXPECT_EQ(rows_of("t,temp,level\nt,level\n4,5\n", {}, ended), joined({R"(3 {"t":4,"level":5})"}));
    EXPECT_EQ(rows_of("t,level\n1,2\nt,flow,rain\n3,4,5\n", {}, ended),
              joined({R"(2 {"t":1,"level":2})", R"(4 {"t":3,"flow":4,"rain":5})"}));
    EXPECT_EQ(rows_of("id,v\nA,1\nid,w,x\nB,2,3\n", {}, ended),
              joined({R"(2 {"id":"A","v":1})", R"(4 {"id":"B","w":2,"x":3})"}));
  }
  EXPECT_EQ(rows_of("t,note\n12:00,started\nData\nChannels\nt,level,flow\n1,2,3\n"),
            joined({R"(6 {"t":1,"level":2,"flow":3})"}))
      << "notes are titles";
  EXPECT_EQ(rows_of("id,v\n# restarted\nv,id\n1,A\n"), "blocked");
  EXPECT_FALSE(CsvSplitter::open({}, "1,2\n3,4\nt,level,flow\n5,6,7\n", true).ok()) << "readings are not";
  CsvOptions options;
  options.names = {"x", "y", "z"};
  EXPECT_EQ(rows_of("a,b,c\n1,2,3\na,c,d\n4,5,6\n", options),
            joined({R"(2 {"x":1,"y":2,"z":3})", R"(4 {"x":4,"z":5,"d":6})"}));
}

TEST(CsvSplitter, Remark_IsSkipped_ButTextThatMayBeDataIsARow) {
  EXPECT_EQ(rows_of("a,b,c\nStarted\n1,2,3\nPower lost, restarted\nx,ERR,ERR\nNAN\ny,,\n,// set\nEND\n"),
            joined({R"(3 {"a":1,"b":2,"c":3})", R"(4 {"a":"Power lost","b":"restarted","c":null})",
                    R"(5 {"a":"x","b":"ERR","c":"ERR"})", R"(6 {"a":null,"b":null,"c":null})",
                    R"(7 {"a":"y","b":null,"c":null})"}));
  CsvOptions options;
  options.header_line = 1;
  EXPECT_EQ(rows_of("a,b\nx,y\nz\nb,c\n", options),
            joined({R"(2 {"a":"x","b":"y"})", R"(3 {"a":"z","b":null})", R"(4 {"a":"b","b":"c"})"}));
}

TEST(CsvSplitter, RowThatWouldGrowTooMuch_IsABadRow) {
  const std::string start = "a,b\n1,2\n3,1.", first = joined({R"(2 {"a":1,"b":2})"}),
                    last = joined({R"(4 {"a":5,"b":6})"});
  for (const char filler : {'\0', '\x01', '\xff'}) {
    EXPECT_EQ(rows_of(start + std::string(3'000'000, filler) + "4\n5,6\n"),
              std::string(first).append("3 !3,1.").append(16, filler).append("4\n").append(last));
  }
  const std::string mixed = times(200'000, "\x01\x02");
  EXPECT_TRUE(rows_of(start + mixed + "\n5,6\n") == first + "3 !3,1." + mixed + '\n' + last);
  EXPECT_EQ(rows_of(start + std::string(3'000'000, 'x') + '\n').find('!'), std::string::npos);
}

TEST(CsvSplitter, BlockedFile_NamesTheSettingThatReadsIt) {
  for (const auto& [text, key] : std::vector<Sample>{{"1,2,3\nat,x,y\n4,5,6\n7,8,9\n", "`header_line`"},
                                                     {"a|b\n1|2\n3|4\n", "`delimiter`"},
                                                     {"a,b\nfoo,baz\n1,2\n", "`data_line`"},
                                                     {"a,b\n1,2,3\n4,5,6\n", "`names`"}})
    EXPECT_NE(CsvSplitter::open({}, text, true).error().text.find(key), std::string::npos) << text;
}

// The time of day in UTC of each row, or "!".
std::string utc_of(std::string_view day, std::initializer_list<const char*> local_times) {
  CsvOptions options;
  options.time = {{"Date", "Time"}, {{}, *TimeFormat::parse("%d.%m.%Y %H:%M"), *LocalZone::load("Europe/Berlin")}};
  std::string text = "Time;Date\n", utc;
  for (const char* time : local_times) text.append(time).append(";").append(day) += '\n';
  CsvSplitter splitter = CsvSplitter::open(options, text, true)->value();
  std::string_view rest = std::string_view(text).substr(splitter.layout().data_offset);
  for (std::uint64_t line = 2; const auto row = splitter.next(rest, line, true);)
    utc += row->time.facts.lacks_time ? " !" : ' ' + format_time(row->time.facts.own_time_ns).substr(11, 5);
  return utc.substr(1);
}

TEST(CsvSplitter, RepeatedHour_IsResolvedByTheOrderOfTheRows) {
  const char* day = "25.10.2026";
  EXPECT_EQ(utc_of(day, {"01:30", "02:00", "02:30", "02:00", "02:30", "03:00"}), "23:30 00:00 00:30 01:00 01:30 02:00");
  EXPECT_EQ(utc_of(day, {"03:00", "02:30", "02:00", "02:30", "02:00", "01:30"}), "02:00 01:30 01:00 00:30 00:00 23:30");
  EXPECT_EQ(utc_of(day, {"01:00", "02:00", "02:00", "03:00"}), "23:00 00:00 01:00 02:00");
  EXPECT_EQ(utc_of(day, {"01:00", "01:00", "02:00", "02:00", "02:00", "02:00"}), "23:00 23:00 00:00 00:00 01:00 01:00");
  EXPECT_EQ(utc_of(day, {"02:10", "02:10", "02:09", "02:50", "02:40"}), "00:10 00:10 00:09 00:50 01:40");
  EXPECT_EQ(utc_of("29.03.2026", {"01:59", "02:30", "25:00", "", "03:00"}), "00:59 ! ! ! 01:00");
}

TEST(CsvSplitter, RepeatedHour_IsResolvedForAJobWhoseSecondsVary) {
  const RowTimeOptions options{{}, {.zone = *LocalZone::load("Europe/Berlin")}};
  RowTimeOrder order;
  std::string utc;
  for (const std::string time : {"01:00:02", "01:00:03", "02:00:01", "02:00:03", "02:00:02", "02:00:04"})
    utc += format_time(read_row_time(options, "2026-10-25 " + time, order).facts.own_time_ns).substr(11, 2) + ' ';
  EXPECT_EQ(utc, "23 23 00 00 01 01 ") << "two channels";
}

TEST(CsvSplitter, TimeWithoutAFormat_IsIsoOrUnix) {
  RowTimeOrder order;
  for (const char* text : {"2026-03-01T12:00:00.25+02:00", "2026-03-01 10:00:00.25", "1772359200.25", "1772359200250"})
    EXPECT_EQ(read_row_time({}, text, order).facts.own_time_ns, 1'772'359'200'250'000'000) << text;
  for (const char* text : {"01/03/2026 10:00", "10:00", "1969-12-31 10:00", "2300-01-01 10:00", "9999999999", "17"})
    EXPECT_FALSE(read_row_time({}, text, order).is_known()) << text;
}

TEST(CsvSplitter, RepeatedHour_IsNotedEvenIfTheZoneIsMissing) {
  const auto later_hours = [](std::initializer_list<std::string> times) {
    RowTimeOrder order;
    std::string marks;
    for (const std::string& time : times) {
      const bool is_later = read_row_time({}, "2026-10-25 " + time, order).facts.is_later_hour;
      if (time.starts_with("02")) marks += is_later ? '2' : '1';
    }
    return marks;
  };
  EXPECT_EQ(later_hours({"01:30", "02:00", "02:30", "02:00", "02:30", "03:00"}), "1122");
  EXPECT_EQ(later_hours({"03:30", "03:00", "02:30", "02:00", "02:30", "02:00", "01:30"}), "2211");
  EXPECT_EQ(later_hours({"00:00", "01:00", "02:00", "02:00", "03:00"}), "12");
  EXPECT_EQ(later_hours({"01:00", "01:00", "02:00", "02:00", "02:00", "02:00"}), "1122");
}

TEST(CsvSplitter, FileWithoutAnyValidTime_IsBlocked) {
  CsvOptions options;
  options.time = {{"Date"}, {{}, *TimeFormat::parse("%m/%d/%Y"), *LocalZone::load("UTC")}};
  const auto blocked = CsvSplitter::open(options, "Date,Level\n25/03/2026,1.5\n26/03/2026,1.6\n", true);
  ASSERT_FALSE(blocked.ok());
  EXPECT_NE(blocked.error().text.find("line 2 does not match `time_format`"), std::string::npos);
  EXPECT_TRUE(CsvSplitter::open(options, "Date,Level\n00/00/0000,1.5\n03/26/2026,1.6\n", true).ok());
  EXPECT_TRUE(CsvSplitter::open(options, "Date,Level\n01/01/1970,1.5\n", true).ok()) << "a logger without a clock";
  RowTimeOrder order;
  EXPECT_TRUE(read_row_time({}, "1965-06-01T00:00:00Z", order).facts.lacks_time) << "not the file's time";
}

// The rows, or the key at fault.
std::string rows_with(const std::string& setting, std::string_view text = "") {
  Findings findings;
  CsvOptions options;
  const auto read = [&](ConfigTable& in) { options = read_csv_options(in, true); };
  EXPECT_FALSE(ConfigTable::parse("csv = " + setting, findings, read));
  return findings.errors().empty() ? rows_of(text, options) : findings.errors().front().key;
}

TEST(CsvSplitter, Settings_OverrideTheDetection) {
  const std::string row = joined({R"(3 {"a":1,"b":2})"});
  EXPECT_EQ(rows_with("{ header_line = 1, data_line = 3 }", "a;b\ns;m\n1;2\n"), row);
  EXPECT_EQ(rows_with("{ data_line = 3 }", "a;b\ns;m\n1;2\n"), row);
  EXPECT_EQ(rows_with("{ header_line = 2, names = ['a', 'b'] }", "x,y,z\n400,500\n1,2\n"), row);
  EXPECT_EQ(rows_with("{ header_line = 0, data_line = 3, names = ['a', 'b'] }", "1\t2\n\n1\t2\n"), row);
  EXPECT_EQ(rows_with("{ delimiter = '|' }", "\na|b\n1|2\n"), row);
  EXPECT_EQ(rows_with("{ delimiter = ' ' }", "\n  a   b\n 1  2 \n"), row);
  EXPECT_EQ(rows_with("{ header_line = 1 }", "a\nx\n"), joined({R"(2 {"a":"x"})"}));
  EXPECT_EQ(rows_with("{ header_line = 9 }", "a,b\n1,2\n"), "blocked");
}

TEST(CsvSplitter, WarningAmongRows_ArrivesOrIsQuarantined_AndChangesNoOtherRow) {
  const std::string row = "10:00,1,2\n", json = joined({R"( {"Time":"10:00","Temp":1,"Level":2})"});
  const std::vector<Sample> warnings{
      {"WARN,Level,timeout", R"({"Time":"WARN","Temp":"Level","Level":"timeout"})"},
      {"ERROR,Temp", R"({"Time":"ERROR","Temp":"Temp","Level":null})"},
      {"Level,Level,low", ""},
      {"ID,Level,Error", ""},
      {"Mon Mar  2 10:01:00 2026", R"({"Time":"Mon Mar  2 10:01:00 2026","Temp":null,"Level":null})"},
      {"WARN,Level,Temp", ""},
      {"Checked,Temp,Level", ""},
      {"[Alarm],level,temp", ""},
      {"Probe,Level,Depth", ""},
      {"Time,sync,failed", ""},
      {"Time,set,manually", ""},
      {"time,sync,failed", ""},
      {"Time,NTP,OK", ""},
      {"Pump,Switched,Off", ""},
      {"Pump,switched,off", R"({"Time":"Pump","Temp":"switched","Level":"off"})"},
      {"Door,Open", R"({"Time":"Door","Temp":"Open","Level":null})"},
      {"---,---,---", R"({"Time":"---","Temp":"---","Level":"---"})"},
      {"Sensor,Temp", ""},
      {"Time,adjusted", ""},
      {"Temp,Level", ""},
      {"WARN,no,reply,today", ""},
      {"WARN,Time,Temp,Level", ""}};
  for (const auto& [line, payload] : warnings) {
    const std::string text = joined({"Time,Temp,Level", "10:00,1,2", line}) + row;
    const std::string rows =
        ('2' + json).append("3 ").append(payload.empty() ? '!' + line : payload).append("\n4").append(json);
    for (const char* setting : {"{}", "{ header_line = 1, names = ['Time', 'Temp', 'Level'] }"})
      EXPECT_EQ(rows_with(setting, text), rows);
    for (std::size_t size = 0; size <= text.size(); ++size)
      ASSERT_TRUE(rows.starts_with(rows_of(text.substr(0, size), {}, false))) << text.substr(0, size);
  }
  EXPECT_EQ(rows_of("Time,Temp\nWARN,Level,timeout\n10:00,1\n"), "blocked");
}

TEST(CsvSplitter, HeaderWithAnUnusedLastColumn_IsFoundBelowTitles) {
  for (const std::string titles :
       {"Station,Mill\nRange,50\n", "Station,Mill\nRange,50\nInterval,60\n", "Station,Mill\nOperator,Ada\n",
        "Station,Mill\nRange,50\nOperator,Ada\n", "Station,Mill\nOwner,Ada\nRange,50\n", "Model,Probe\nVersion,2.4\n",
        "Station,Mill\nSerial,17\nRange,50\nGain,2\n", "Station,Mill\nRange,50\nData\n"}) {
    const std::string row =
        std::to_string(std::ranges::count(titles, '\n') + 2) + R"( {"Tag":"Tank","Value":17.1,"Comment":null})";
    for (const bool ended : {true, false})
      EXPECT_EQ(rows_of(titles + "Tag,Value,Comment\nTank,17.1\n", {}, ended), joined({row})) << titles;
  }
}

TEST(CsvSplitter, WarningThatIsWiderThanTheTable_IsQuarantined_AndChangesNoRow) {
  const auto check = [](const std::string& above, const std::string& warning, const std::string& row) {
    const std::string quarantined = std::to_string(std::ranges::count(above, '\n') + 1) + " !" + warning + '\n';
    std::string rows = rows_of(above + warning + '\n' + row);
    ASSERT_NE(rows.find(quarantined), std::string::npos) << above << rows;
    rows.erase(rows.find(quarantined), quarantined.size());
    EXPECT_EQ(rows, rows_of(above + '\n' + row)) << above;
  };
  for (const std::string header : {"Station,Level\n", "Device,Temp\n", "ID,Value\n", "Location,Temp\n", "Item,N\n"}) {
    for (const std::string& rows :
         {times(40, "North,1.5\n"), "Tea,4\nCake,2\n"s, "Tea,4\nMilk,none\n"s, "Tea,4\nMilk,none\nEgg,3\n"s,
          "Tea,4\nShift change\nEgg,3\n"s, "Tea,4\nWARN,x,timeout\nEgg,3\n"s, header + "Tea,4\nCake,2\n"})
      check(header + rows, "Pump,Switched,Off", "West,2\n");
    for (const char* message : {"WARN,Level,timeout", "Pump,switched,off", "Pump,Start,Failed"})
      check(header + "North,1\n", message, "West,2\n");
    check(header + "1,5\n", "Pump,Switched,Off", "2,6\n");
  }
  check("Item,N\nTea,4\n", "Pump,Switched,Off", "Jam,2\n");
  check("Time,V\n10:00,1\n", "Pump,Switched,Off", "10:01,2\n");
}

TEST(CsvSplitter, WideLineThatMayBeAWarningOrTheHeader_BlocksTheFile) {
  for (const char* text : {"Time,V\nPump,Switched,Off\n10:01,2\n", "Depth,Temp\nPump,Switched,Off\n1,1\n",
                           "Station,Level\nPump,Switched,Off\nWest,2\n", "Site,V\nWARN,Level,timeout\nnorth,2\n",
                           "Model,Probe\nSerial,17\nTime,V\nPump,Switched,Off\n10:01,2\n",
                           "Report,Daily\nItem,N\nTea,4\nCake,2\nPump,Switched,Off\nJam,2\n"})
    EXPECT_EQ(rows_of(text), "blocked") << text;
}

TEST(CsvSplitter, WarningAboveATornRow_RenamesNoColumn) {
  for (const std::string lines : {"WARN,Level,Temp\n10:01,1,2\n", "Time,Set\n10:01\n"}) {
    EXPECT_TRUE(rows_of("Time,Temp,Level,Flow\n10:00,1,2,3\n" + lines + "10:02,4,5,6\n")
                    .ends_with(joined({R"(5 {"Time":"10:02","Temp":4,"Level":5,"Flow":6})"})))
        << lines;
  }
}

TEST(CsvSplitter, ChangedHeader_Applies_EvenAboveATornRowOrAWarning) {
  const std::vector<Sample> changes{
      {"Timestamp,Level,Temp\n3,4,5\n", R"({"Timestamp":3,"Level":4,"Temp":5})"},
      {"Stamp,Level,Temp\n3,4,5\n", R"({"Stamp":3,"Level":4,"Temp":5})"},
      {"Stamp,Level,Depth\n3,4,5\n", R"({"Stamp":3,"Level":4,"Depth":5})"},
      {"Time,Temp,Error\n3,4,5\n", R"({"Time":3,"Temp":4,"Error":5})"},
      {"Level,Temp,Time\n3,4,5\n", R"({"Level":3,"Temp":4,"Time":5})"},
      {"No,Temp,Flow,Rain\n3,4,5,6\n", R"({"No":3,"Temp":4,"Flow":5,"Rain":6})"},
      {"No,Time,Temp,Level\n3,4,5,6\n", R"({"No":3,"Time":4,"Temp":5,"Level":6})"},
      {"Time,Temp,Level,Note\n3,4,5\n3,4,5,6\n", R"({"Time":3,"Temp":4,"Level":5,"Note":6})"},
      {"time,level,temp\n3,4,5\n", R"({"time":3,"level":4,"temp":5})"},
      {"Time [UTC],Level\n3,4\n", R"({"Time [UTC]":3,"Level":4})"},
      {"Level,Time\n3\n3,4\n", R"({"Level":3,"Time":4})"},
      {"Time,Level\n3,4,\n", R"({"Time":3,"Level":4})"},
      {"Time,Flow\nWARN,no,reply\n3,4\n", R"({"Time":3,"Flow":4})"}};
  for (const auto& [text, last] : changes)
    EXPECT_TRUE(rows_of("Time,Temp,Level\n10:00,1,2\n" + text).ends_with(last + '\n')) << text;
}

TEST(CsvSplitter, HeaderThatMayBeAMessage_Applies_AndIsQuarantined) {
  const std::string text = "t,a,b\n1,2,3\n", first = joined({R"(2 {"t":1,"a":2,"b":3})"});
  EXPECT_EQ(rows_of(text + "t,rain,wind\ns,m,m\n4,5,6\n"),
            first + joined({"3 !t,rain,wind", R"(5 {"t":4,"rain":5,"wind":6})"}));
  EXPECT_TRUE(rows_of(text + "t,x,y,z\n4,5\n").starts_with(first + "3 !t,x,y,z\n"));
  EXPECT_EQ(rows_of(text + "t,a,c\n4,5,6\n"), first + joined({R"(4 {"t":4,"a":5,"c":6})"}));
}

TEST(CsvSplitter, HeaderWithANewFirstName_Applies) {
  for (const std::string name : {"Time (UTC)", "Zeit"}) {
    EXPECT_EQ(rows_of("Time,Temp,Hum,Level\n1,20,50,1\n" + name + ",Temp,Level\n2,21,2\n"),
              joined({R"(2 {"Time":1,"Temp":20,"Hum":50,"Level":1})", "4 {\"" + name + R"(":2,"Temp":21,"Level":2})"}));
  }
  EXPECT_TRUE(rows_of("Time,Temp,Level\n1,2,3\nNo,Level,Temp\n4,5,6\n")
                  .ends_with(joined({"3 !No,Level,Temp", R"(4 {"No":4,"Level":5,"Temp":6})"})));
}

TEST(CsvSplitter, HeaderWithoutAKnownName_AppliesOrIsQuarantined) {
  const std::string table = "Time,Temp,Level\n" + times(100, "10:00,1,2\n");
  const std::vector<Sample> changes{
      {"Zeit,Pegel,Wasser\n3,4,5\n", joined({"102 !Zeit,Pegel,Wasser", R"(103 {"Zeit":3,"Pegel":4,"Wasser":5})"})},
      {"Zeit,Pegel\n3,4\n", joined({R"(103 {"Zeit":3,"Pegel":4})"})},
      {"w,x,y,z\n3,4,5,6\n", joined({"102 !w,x,y,z", "103 !3,4,5,6"})},
      {"x,y,z\n3,4,5\n", joined({"102 !x,y,z", R"(103 {"Time":3,"Temp":4,"Level":5})"})},
      {"x,y\n3,4\n", joined({"102 !x,y", R"(103 {"Time":3,"Temp":4,"Level":null})"})}};
  for (const auto& [text, rows] : changes) {
    EXPECT_EQ(rows_of(table + text), rows_of(table) + rows);
    EXPECT_TRUE(rows_of(table + text).starts_with(rows_of(table + text.substr(0, text.size() - 1), {}, false)));
  }
  EXPECT_TRUE(rows_with("{ names = ['t', 'a', 'b'] }", table + changes[0].text).ends_with("\"b\":5}\n"));
}

TEST(CsvSplitter, FooterOrLabelWithoutAValue_IsARowAtOnce) {
  EXPECT_TRUE(rows_of("a,b,c\n1,2,3\nEnd of data, 20 rows\n", {}, false).ends_with("\"20 rows\",\"c\":null}\n"));
  EXPECT_EQ(rows_of("site,v\nnorth,1\nsouth,offline\ndate,none\n", {}, false),
            joined({R"(2 {"site":"north","v":1})", R"(3 {"site":"south","v":"offline"})",
                    R"(4 {"site":"date","v":"none"})"}));
}

TEST(CsvSplitter, MetadataAboveATable_IsNeverSent_HoweverTheFileGrows) {
  for (const std::string table : {"time,temp\n10:00,5\n", "site,temp\nnorth,1.5\n", "model,temp\nA4,1.5\n"}) {
    const std::string text = "model,Probe\nversion,2.4\nsite,Mill\nsamples,20\n" + table;
    for (std::size_t size = 0; size < text.size(); ++size) ASSERT_EQ(rows_of(text.substr(0, size), {}, false), "");
    const auto opened = CsvSplitter::open({}, text, false);
    ASSERT_FALSE(opened.ok()) << text;
    EXPECT_NE(opened.error().text.find("line 1 or 5 may"), std::string::npos) << opened.error().text;
  }
  const std::string titles = "model,Probe\nversion,2.4\n";
  std::optional<Error> missing;
  EXPECT_TRUE(CsvSplitter::open({}, titles, false, &missing).ok() && missing.has_value());
  EXPECT_EQ(rows_of(titles), "blocked");
  EXPECT_EQ(rows_with("{ header_line = 1 }", titles), joined({R"(2 {"model":"version","Probe":2.4})"}));
  for (const char* table : {"Model,Price\nA4,300\n", "Station,V\nStation 1,4\n", "Key,Value\nVersion,2\n"})
    EXPECT_TRUE(rows_of(table, {}, false).starts_with("2 {")) << table;
}

TEST(CsvSplitter, Version_SetsNoDecimalMark) {
  for (const std::string name : {"Fw", "version", "FirmwareRev"})
    EXPECT_TRUE(rows_of("t;" + name + ";v\n1;2.4;1\n2;2.4;1,5\n").ends_with("\"2.4\",\"v\":1.5}\n")) << name;
  EXPECT_EQ(rows_of("t;what;v\n1;Firmware;2.4\n2;Level;1,5\n"),
            joined({R"(2 {"t":1,"what":"Firmware","v":"2.4"})", R"(3 {"t":2,"what":"Level","v":1.5})"}));
}

TEST(CsvSplitter, TimeOfDayWithAPoint_SetsNoDecimalMark) {
  EXPECT_EQ(
      rows_of("Date;Time;Rain\n2.3.2026;10.00;0\n2.3.2026;10.10;0,2\n2.3.2026;10.20;0\n"),
      joined({R"(2 {"Date":"2.3.2026","Time":"10.00","Rain":0})", R"(3 {"Date":"2.3.2026","Time":"10.10","Rain":0.2})",
              R"(4 {"Date":"2.3.2026","Time":"10.20","Rain":0})"}));
  EXPECT_TRUE(rows_of("Uhrzeit;Regen\n9.50;0\n10.00;0,2\n").ends_with("0.2}\n"));
  for (const std::string start : {"Level;List\n10.00;1\n", "Time;List\n0.5;1\n", "Time;List\n1772359200.25;1\n"})
    EXPECT_TRUE(rows_of(start + "11.00;1,2\n").ends_with(":11.00,\"List\":\"1,2\"}\n")) << start;
}

TEST(CsvSplitter, HeaderInAnotherCase_KeepsEarlierRowsAndSettings) {
  EXPECT_EQ(rows_of("T,A\n1,2\nt,b,a\n3,4,5\n"), joined({R"(2 {"T":1,"A":2})", R"(4 {"t":3,"b":4,"a":5})"}));
  const std::string text = "T,X,Y\n1772359200,1,2\nt,y,x\n1772359201,3,4\n";
  EXPECT_TRUE(rows_with("{ time = 'T' }", text).ends_with("\"y\":3,\"x\":4}\n"));
  EXPECT_TRUE(rows_with("{ names = ['at', 'p', 'q'] }", text).ends_with("\"q\":3,\"p\":4}\n"));
}

TEST(CsvSplitter, TextRowNearTheStart_BlocksOnlyIfItMayBeTheHeader) {
  EXPECT_TRUE(rows_of("Site,V\nnorth,1\nsouth,offline\n12,3\n").starts_with(R"(2 {"Site":"north")"));
  EXPECT_EQ(rows_of("maker,Acme\ngain,2\ndepth,temp\n1,5\n2,6\n"), "blocked");
  EXPECT_TRUE(rows_of("Tag,Weight\nA17,410\nB22,error\n1234,395\n").starts_with(R"(2 {"Tag":"A17")"));
  EXPECT_TRUE(rows_of("Time,Temp\nboot,0\nWARN,low battery\n10:00,1.5\n").starts_with(R"(2 {"Time":"boot")"));
  EXPECT_TRUE(rows_of("Time,V\nboot,0\n10:00,1\nDoor,Open\n10:01,2\n").starts_with(R"(2 {"Time":"boot")"));
  EXPECT_TRUE(rows_of("id,v\nA1,1\nv,id\n2,A2\n3,A3\n4,A4\n").ends_with(joined({R"(6 {"v":4,"id":"A4"})"})));
  for (const std::string start : {"Site,V\nnorth,1\nsouth,offline\n", "Date,Monday\nversion,2\ntime,temp\n",
                                  "model,Probe\nch1,2\nch1,ch2\n", "model,Temp\nversion,2\ntime,temp\n"}) {
    const auto opened = CsvSplitter::open({}, start + "10:00,1\nWARN,low\n10:01,2\n10:02,3\n", true);
    ASSERT_FALSE(opened.ok()) << start;
    for (const char* part : {"line 1 or 3 may", "`header_line`", "above it are not sent"})
      EXPECT_NE(opened.error().text.find(part), std::string::npos) << opened.error().text;
  }
}

TEST(CsvSplitter, WarningAboveAnEvent_IsNoOtherTable) {
  for (const std::string warning : {"ERROR,Temp", "WARN,Level,timeout", "WARN,timeout"}) {
    EXPECT_TRUE(rows_of("Item,Temp,Level\nTea,0,0\n" + warning + "\n10:06,Door\n")
                    .ends_with(joined({R"(4 {"Item":"10:06","Temp":"Door","Level":null})"})))
        << warning;
  }
}

TEST(CsvSplitter, PossibleHeader_WaitsForTheNextRow_ButNotWithoutALimit) {
  const std::string text = "t,a,b\n1,2,3\nt,set\n", first = joined({R"(2 {"t":1,"a":2,"b":3})"});
  EXPECT_EQ(rows_of(text + "4,5", {}, false), first);
  EXPECT_EQ(rows_of(text), first + "3 !t,set\n");
  for (const std::string& more : {times(8, "remark\n"), times(70'000, "\n")})
    EXPECT_EQ(rows_of(text + more, {}, false), first + "3 !t,set\n");
}

TEST(CsvSplitter, Settings_OverrideTheGuessAboutALine) {
  const std::string rows = joined({R"(2 {"t":1,"v":2})", "3 !t,set", R"(4 {"t":3,"v":4})"});
  EXPECT_EQ(rows_with("{ names = ['t', 'v'] }", "t,a\n1,2\nt,set\n3,4\n"), rows);
  EXPECT_EQ(rows_with("{ header_line = 0, names = ['t', 'v'] }", "\n1,2\nt,set\n3,4\n"), rows);
  EXPECT_TRUE(rows_with("{ names = ['t', 'v'] }", "t,a\n1,2\nt,not,set\n3\n4,5\n").ends_with("\"v\":5}\n"));
  EXPECT_EQ(rows_with("{ time = 't', time_format = 'D%Y-%j' }", "t,v\nD2026-061,1\nD2026-062\nEND\n"),
            joined({R"(2 {"t":"D2026-061","v":1})", R"(3 {"t":"D2026-062","v":null})"}));
}

TEST(CsvSplitter, FirstRowWithOnlyMissingValues_IsNoLineOfUnits) {
  for (const std::string site : {"north", "A"}) {
    EXPECT_EQ(rows_with("{ missing = ['-'] }", "site,a,b\n" + site + ",-,-\nB,1,2\n"),
              joined({R"(2 {"site":")" + site + R"(","a":null,"b":null})", R"(3 {"site":"B","a":1,"b":2})"}));
  }
  EXPECT_EQ(rows_with("{ missing = ['-'] }", "site,a,b\n-,-,m\nB,1,2\n"), joined({R"(3 {"site":"B","a":1,"b":2})"}));
  EXPECT_EQ(rows_with("{ missing = ['-'] }", "t,pH\ns,-\n1,7\n"), joined({R"(3 {"t":1,"pH":7})"}));
}

TEST(CsvSplitter, TitlesThatResembleATable_BlockTheFile_UntilTheHeaderIsSet) {
  for (const std::string titles : {"model,Probe\nversion,2.4\nsamples,20\n", "model,Probe,X\nversion,2\nsite,Mill\n",
                                   "Channel,Unit\n1,m\n2,V\n"}) {
    const std::string text = titles + "time,temp\n10:00,5\n";
    const auto opened = CsvSplitter::open({}, text, false);
    ASSERT_FALSE(opened.ok()) << text;
    EXPECT_NE(opened.error().text.find("line 1 or 4 may"), std::string::npos) << opened.error().text;
    EXPECT_EQ(rows_with("{ header_line = 4 }", text), joined({R"(5 {"time":"10:00","temp":5})"}));
  }
  EXPECT_TRUE(rows_of("item,n\nTea,4\nMilk,none\n7,3\nJam,2\n").ends_with(joined({R"(5 {"item":"Jam","n":2})"})));
}

TEST(CsvSplitter, RuledOrRepeatedTitles_NeverNameTheColumns) {
  for (const std::string rule : {"-----,---\n", "=====,=====\n", "Setting,Value\n"}) {
    const std::string titles =
        std::string(rule).append("Firmware,2.4\n").append(rule).append("Samples,20\n").append(rule);
    for (const char* table : {"Time,Temp\n10:00,5\n10:01,6\n", "Time,Value\n10:00,5\n10:01,6\n"}) {
      const auto opened = CsvSplitter::open({}, titles + table, true);
      ASSERT_FALSE(opened.ok()) << titles << table;
      EXPECT_NE(opened.error().text.find("`header_line`"), std::string::npos) << opened.error().text;
    }
    if (rule.starts_with("Setting")) continue;
    EXPECT_EQ(rows_of(titles + "Time,Temp,Level\n10:00,5,6\n"), joined({R"(7 {"Time":"10:00","Temp":5,"Level":6})"}));
  }
  const std::string ruled = "---,---\nRange,50\n---,---\nTag,Value\nTank,17\n";
  EXPECT_EQ(rows_of(ruled), "blocked");
  for (std::size_t size = 0; size < ruled.size(); ++size)
    EXPECT_EQ(rows_of(ruled.substr(0, size), {}, false).find('{'), std::string::npos) << size;
  EXPECT_TRUE(rows_of("Time,V\nboot,0\nTime,V\n10:00,1\nDoor,Open\n10:01,2\n").ends_with("\"10:01\",\"V\":2}\n"));
}

TEST(CsvSplitter, HeaderLineThatIsARowOrATitle_BlocksTheFile) {
  const std::string dated = "2026-03-02 10:10:00,18.1\n2026-03-02 10:11:00,18.2\n";
  CsvOptions options;
  options.header_line = 3;
  for (const std::string& table : {"Time,Temp\n" + dated, "Time,Temp\n10:10,18.1\n"s, "Seconds,Temp\n10,17.2\n11,17\n"s,
                                   "No,Time,Temp\n1,10:10,5\n2,10:11,6\n"s}) {
    EXPECT_TRUE(rows_with("{ header_line = 3 }", "Mill\nRange,50\n" + table).starts_with("4 {")) << table;
    for (const bool ended : {true, false}) {
      const auto opened = CsvSplitter::open(options, "Mill\n" + table, ended);
      ASSERT_FALSE(opened.ok()) << table;
      EXPECT_TRUE(opened.error().text.starts_with("`header_line` is 3, but")) << opened.error().text;
    }
  }
  EXPECT_EQ(rows_with("{ header_line = 1 }", dated), "blocked");
  EXPECT_EQ(rows_with("{ header_line = 2, names = ['t', 'v'] }", "Time,Temp\n" + dated), "blocked");
  EXPECT_EQ(rows_with("{ header_line = 2 }", "Mill\nRange,50\nTime,Temp\n" + dated), "blocked");
}

TEST(CsvSplitter, HeaderLineWithNumbersOrDatesAsNames_IsAccepted) {
  EXPECT_EQ(rows_with("{ header_line = 1 }", "Time,10,20\n10:00,1,2\n"),
            joined({R"(2 {"Time":"10:00","10":1,"20":2})"}));
  for (const char* text : {"Time,10,20\n1,1,2\n", "Site,10,20\nnorth,1,2\n", "Site,2026-03-01,2026-03-02\nnorth,1,2\n",
                           "Time,10,20\nUTC,m,m\n10:00,1,2\n"})
    EXPECT_TRUE(rows_with("{ header_line = 1 }", text).starts_with("2 {")) << text;
  EXPECT_TRUE(rows_with("{ header_line = 2 }", "Depth,m,m\nTime,10,20\n10:00,1,2\n").starts_with("3 {"));
  for (const char* text : {"Report,Sales,EUR\nRegion,2024,2025\nNorth,1,2\n",
                           "Station,Mill,North\nSample,400,410\nA,1.1,2.2\n", "Site,Mill,Hall\nDepth,10,20\n0,1,2\n"})
    EXPECT_TRUE(rows_with("{ header_line = 2 }", text).starts_with("3 {")) << text;
  EXPECT_EQ(rows_with("{ header_line = 1 }", "Time,10,20\n"), "");
  EXPECT_TRUE(rows_with("{ header_line = 1, names = ['t', 'v'] }", "10:00,started\n10:01,5\n").starts_with("2 {"));
}

TEST(CsvSplitter, HeaderLineThatBeginsLikeItsRows_NeedsDataLine) {
  for (const char* text : {"10:00,ERR,2\n10:01,1,2\n", "10:00,,\n10:01,1,2\n", "10:00,Door,open\n10:01,Door,shut\n",
                           "2026-03-02,10,20\n10:00,1,2\n", "02.03.2026,Temp,Hum\n10:00,1,2\n", "0,400,500\n1,2,3\n"}) {
    EXPECT_EQ(rows_with("{ header_line = 1 }", text), "blocked") << text;
    EXPECT_TRUE(rows_with("{ header_line = 1, data_line = 2 }", text).starts_with("2 ")) << text;
  }
  EXPECT_EQ(rows_with("{ header_line = 1 }", "2026-03-02 10:00,10,20\n"), "blocked");
}

TEST(CsvSplitter, BlockedHeaderLine_IsAcceptedWithTheDataLineThatTheAlertNames) {
  CsvOptions options;
  options.header_line = 2;
  for (const char* text : {"Mill\n2026-03-02,10,20\n2026-03-02 10:00,1,2\n", "Seconds,nm,nm\n0,400,410\n1,2,3\n",
                           "Mill\nRange,50\nTime,Temp\n10:00,1\n"}) {
    const auto opened = CsvSplitter::open(options, text, true);
    ASSERT_FALSE(opened.ok()) << text;
    EXPECT_NE(opened.error().text.find("add `data_line = 3`"), std::string::npos) << opened.error().text;
    EXPECT_TRUE(rows_with("{ header_line = 2, data_line = 3 }", text).starts_with("3 {")) << text;
  }
}

TEST(CsvSplitter, DigitsOfADate_AreNoUnixTime_UnlessTheyContinueOne) {
  RowTimeOrder order;
  for (const char* text : {"2026030210", "2026030224", "2603021000", "2026061100000"})
    EXPECT_TRUE(read_row_time({}, text, order).facts.lacks_time) << text;
  EXPECT_EQ(read_row_time({}, "2026030150", order).facts.own_time_ns, 2'026'030'150'000'000'000);
  EXPECT_EQ(read_row_time({}, "2026030210", order).facts.own_time_ns, 2'026'030'210'000'000'000);
}

TEST(CsvSplitter, BinaryFile_IsBlocked_WithTheKeyThatLeavesItOut) {
  for (const std::string& text : {"\x89PNG\r\n\x1a\na,b\n1,2\n"s, "\1\2\3\4\n\5\6\x9f\16\17\n"s}) {
    const auto opened = CsvSplitter::open({}, text, true);
    ASSERT_FALSE(opened.ok());
    EXPECT_TRUE(opened.error().text.ends_with("out with `exclude`")) << opened.error().text;
  }
  EXPECT_EQ(rows_of("a,b\n1,2\n\1\2\3\4\5\6\7\16\17\n"), joined({R"(2 {"a":1,"b":2})"}));
}

TEST(CsvSplitter, WrongSetting_IsRefusedByItsName) {
  EXPECT_EQ(rows_with("true"), "csv");
  EXPECT_EQ(rows_with("{ delimiter = ';;' }"), "csv.delimiter");
  EXPECT_EQ(rows_with("{ decimal = ';' }"), "csv.decimal");
  EXPECT_EQ(rows_with("{}\nencoding = 'klingon'"), "encoding");
  EXPECT_EQ(rows_with("{ header_line = 0 }"), "csv.names");
  EXPECT_EQ(rows_with("{ names = ['a', 'a'] }"), "csv.names");
  EXPECT_EQ(rows_with("{ header_line = 2, data_line = 2 }"), "csv.data_line");
  EXPECT_EQ(rows_with("{ time_zone = 'UTC' }"), "csv.time_zone");
  EXPECT_EQ(rows_with("{ time = 'a', time_zone = 'Mars' }"), "csv.time_zone");
  EXPECT_EQ(rows_with("{ time = 'a', time_format = '%H:%M' }"), "csv.time_format");
}

}  // namespace
}  // namespace holdfast
