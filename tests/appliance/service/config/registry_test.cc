// Every registered type is documented and tested. target_contract_test.cc checks that each target type has a fixture.
#include "appliance/intake/sources/registry.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>

#include "forwarder/targets/registry.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

// Whether a page in the folder shows how to select the type.
bool is_documented(const std::string& folder, std::string_view type) {
  std::ostringstream pages;
  for (const auto& page : std::filesystem::directory_iterator(source_dir() + "/docs/" + folder))
    pages << std::ifstream(page.path()).rdbuf();
  return pages.str().find(fmt::format("type = \"{}\"", type)) != std::string::npos;
}

// Whether the table of target types links to a page that shows how to select the type.
bool target_is_documented(std::string_view type) {
  const auto read = [](const std::string& page) {
    std::ostringstream text;
    text << std::ifstream(source_dir() + "/docs/reference/" + page).rdbuf();
    return text.str();
  };
  const std::string table = read("targets.md"), row = fmt::format("| [`{}`](", type);
  const std::size_t found = table.find(row);
  if (found == std::string::npos) return false;
  const std::size_t link = found + row.size();
  const std::string page = read(table.substr(link, table.find_first_of("#)", link) - link));
  return page.find(fmt::format("type = \"{}\"", type)) != std::string::npos;
}

TEST(Registry, EveryTargetType_HasAUniqueNameAndAPage) {
  std::set<std::string_view> names;
  for (const TargetType& type : target_types()) {
    EXPECT_TRUE(names.insert(type.name).second) << type.name;
    EXPECT_TRUE(target_is_documented(type.name)) << type.name;
  }
}

TEST(Registry, EverySourceType_HasAUniqueNameAPageAndTests) {
  std::set<std::string_view> names;
  for (const SourceType& type : source_types()) {
    EXPECT_TRUE(names.insert(type.name).second) << type.name;
    EXPECT_TRUE(is_documented(type.name == "gateway" ? "guides/fleet" : "reference/sources", type.name)) << type.name;
    const std::string tests =
        fmt::format("{0}/tests/appliance/intake/sources/{1}/{1}_source_test.cc", source_dir(), type.name);
    EXPECT_TRUE(std::filesystem::exists(tests)) << tests;
  }
}

// Codes are looked up by name alone, so one type must not give another's code a second meaning.
TEST(Registry, EveryCodeOfAType_ResolvesToItsOwnText) {
  for (const TargetType& type : target_types()) {
    for (const Code& code : type.codes) {
      EXPECT_STREQ(code_named(code.code).cause, code.cause) << type.name << ": " << code.code;
      EXPECT_STREQ(code_named(code.code).remedy, code.remedy) << type.name << ": " << code.code;
    }
  }
  EXPECT_TRUE(code_text("no_such_code").empty());
}

TEST(Code, FailuresThatEndByThemselves_AreOutages) {
  for (const char* code :
       {"unreachable", "no_answer", "unreported", "refused", "in_progress", "request_timeout", "response_cut",
        "server_error", "throttled", "too_early", "stream_busy", "contended", "table_busy", "key_taken", "name_taken",
        "no_gateway", "gateway_busy", "gateway_no_answer", "bundle_truncated"})
    EXPECT_TRUE(is_outage(code)) << code;
}

TEST(Code, FaultsThatNeedAnOperator_AreNoOutages) {
  for (const char* code : {"credentials_refused", "certificate_refused", "disk_full", "no_stream", "no_unique_key",
                           "device_unknown", "gateway_not_permitted", "receipt_forged", "unknown_error"}) {
    EXPECT_FALSE(code_text(code).empty()) << code;
    EXPECT_FALSE(is_outage(code)) << code;
  }
  EXPECT_FALSE(is_outage(""));
}

TEST(Code, OfAnError_IsItsFieldAndNeverItsText) {
  const Error coded = coded_error(ErrorKind::unavailable, "credentials_refused", "cannot connect to hub:4222");
  EXPECT_STREQ(code_of(coded), "credentials_refused");
  EXPECT_EQ(coded.text, "credentials_refused: cannot connect to hub:4222");
  EXPECT_EQ(detail_of(coded), "cannot connect to hub:4222");

  const Error lookalike = coded_error(ErrorKind::unavailable, "", coded.text);
  EXPECT_STREQ(code_of(lookalike), "unreachable");
  EXPECT_EQ(detail_of(lookalike), coded.text);
}

TEST(Code, OfAnError_SurvivesWrapping) {
  const Error cause = coded_error(ErrorKind::unavailable, "file_unusable", "token is empty");
  const Error wrapped = with_kind(ErrorKind::invalid, within("target hub", cause));
  EXPECT_EQ(wrapped.kind, ErrorKind::invalid);
  EXPECT_TRUE(has_code(wrapped, "file_unusable"));
  EXPECT_EQ(detail_of(wrapped), "target hub: file_unusable: token is empty");
}

}  // namespace
}  // namespace holdfast
