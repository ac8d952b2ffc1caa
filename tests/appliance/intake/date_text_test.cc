// Dates and times as loggers spell them, and text that only resembles them.
#include "appliance/intake/rows/date_text.h"

#include <gtest/gtest.h>

#include <string>

namespace holdfast {
namespace {

TEST(DateText, DateWithATime_IsFoundTogetherOrApart) {
  for (const std::string date :
       {"2026-03-02", "2026/3/2",     "2026.03.02",      "2.3.2026",     "02.03.26",     "3/22/26",
        "22-03-2026", "02-Mar-26",    "2 MARCH 2026",    "2026-Mar-02",  "Mar 2, 2026",  "Mar-02-2026",
        "20260302",   "02. Mär 2026", "2. M\xe4rz 2026", "02. Jan 2026", "2 févr. 2026", "02-Okt-2026",
        "02MAR2026",  "2026年3月2日", "2026년 3월 2일"}) {
    for (const char* rest : {" 10:00", ",9:05:00 PM,1.5", "\";\"10:00:00.250\"", "\tpump\t24:00"})
      EXPECT_TRUE(has_date_and_time(date + rest)) << date << rest;
    EXPECT_TRUE(has_date_and_time("7,10:00:00," + date)) << date;
    EXPECT_FALSE(has_date_and_time(date + ",1015,10.25")) << date;
  }
}

TEST(DateText, TimestampOfALogLine_IsFound) {
  for (const char* text : {"Mar  2 10:00:00 gate sshd: ok", "Mon Mar  2 10:01:00 2026,x", "<13>1 2026-03-02T10:00:00Z",
                           "- [02/Mar/2026:10:00:00 +0000]", "02MAR2026:10:00:00", "20260302T1000", "20260302100000;1",
                           "2.3.2026 10.00.00", "2026-03-02_10-00-00", "2026年3月2日10:00"})
    EXPECT_TRUE(has_date_and_time(text)) << text;
}

TEST(DateText, LongNumber_MayBeAUnixTime_ButIsNoDateByItself) {
  for (const char* text : {"1772359200.25,1", R"({"t":1772359200250})", "m v=1 1772359200000000000"})
    EXPECT_TRUE(find_date_text(text).is_unix_time() && !has_date_and_time(text)) << text;
}

TEST(DateText, SimilarText_IsNoDateWithATime) {
  for (const char* text : {"",
                           "Tea,4",
                           "00:00,0",
                           "Mon 10:00,2026",
                           "10:00,1.2.10",
                           "10:00,10.10.10.10",
                           "10:00 1 2 30",
                           "10:00,May 5,ok",
                           "10:00,45-67-89",
                           "2026-03-02,00:11:22:33:44:55",
                           "2026-03-02 GMT+01:00",
                           "2026-03-02,36:00",
                           "2026-03-02 1015",
                           "1970-01-01 00:00:05",
                           "2000-01-01 00:00:05",
                           "0.1772359200",
                           "SN-1772359200",
                           "+1772359200",
                           "17723592001",
                           "10:00,1712345678,0",
                           "1712345678,2026-03-02,Tea",
                           "10:00,2 Tea 2026",
                           "10:00,2 set 12",
                           "10:00,02ABC2026",
                           "10:00,2026年3月",
                           "2000年1月1日 00:05",
                           "2026,11,12,10,25",
                           "2001234567890,4"})
    EXPECT_FALSE(has_date_and_time(text) || find_date_text(text).is_unix_time()) << text;
}

TEST(DateText, CellWithTheShapeOfADateOrTime_IsNoName) {
  for (const char* cell :
       {"36:00", "00/00/00", "19990302 10", "Mar 2nd", "Mon Mar  2 10:01:00 2026", "[2.3.2026 10:00]"})
    EXPECT_TRUE(begins_with_date_or_time(cell)) << cell;
  for (const char* cell : {"", "0-10cm", "2.5um", "Mar 26", "Mar-26 total", "Mon 10:00", "20260302_level", "Date"})
    EXPECT_FALSE(begins_with_date_or_time(cell)) << cell;
}

}  // namespace
}  // namespace holdfast
