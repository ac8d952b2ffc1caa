// Every registered type is documented and tested. target_contract_test.cc checks that each target type has a fixture.
#include "appliance/sources/registry.h"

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

TEST(Registry, EveryTargetType_HasAUniqueNameAndAPage) {
  std::set<std::string_view> names;
  for (const TargetType& type : target_types()) {
    EXPECT_TRUE(names.insert(type.name).second) << type.name;
    EXPECT_TRUE(is_documented("targets", type.name)) << type.name;
  }
}

TEST(Registry, EverySourceType_HasAUniqueNameAPageAndTests) {
  std::set<std::string_view> names;
  for (const SourceType& type : source_types()) {
    EXPECT_TRUE(names.insert(type.name).second) << type.name;
    EXPECT_TRUE(is_documented("sources", type.name)) << type.name;
    const std::string tests =
        fmt::format("{0}/tests/appliance/sources/{1}/{1}_source_test.cc", source_dir(), type.name);
    EXPECT_TRUE(std::filesystem::exists(tests)) << tests;
  }
}

// Codes are looked up by name alone, so one type must not give another's code a second meaning.
TEST(Registry, EveryCodeOfAType_ResolvesToItsOwnText) {
  for (const TargetType& type : target_types()) {
    for (const Code& code : type.codes) EXPECT_EQ(code_text(code.code), code.text) << type.name << ": " << code.code;
  }
}

}  // namespace
}  // namespace holdfast
