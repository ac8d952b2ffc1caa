// What a target of type "file" may be told, and what is said of what it may not.
#include <gtest/gtest.h>

#include "appliance/service/config/config_file.h"
#include "forwarder/targets/file/file_factory.h"
#include "tests/appliance/service/config/factory_of.h"

namespace holdfast {
namespace {

LoadedConfig with(const std::string& lines) {
  return parse_config(
      "[appliance]\nsite = \"truck-07\"\n[spool]\nkey_file = \"/k\"\n[[target]]\nname = \"shelf\"\ntype = \"file\"\n"
      "directory = \"/media/shelf\"\n" +
      lines);
}

FileTargetFactory target_of(const std::string& lines) {
  const LoadedConfig loaded = with(lines);
  EXPECT_TRUE(loaded.ok()) << lines;
  return factory_of<FileTargetFactory>(loaded.config.targets.at(0));
}

std::string errors_of(const std::string& lines) {
  std::string text;
  for (const Finding& finding : with(lines).errors) text += finding.key + " " + finding.text + '\n';
  return text;
}

TEST(ConfigFileTarget, LayoutAndCompression_AreRead) {
  const FileTargetFactory plain = target_of("");
  EXPECT_EQ(plain.options().layout, FileLayout::flat);
  EXPECT_EQ(plain.options().compression, Compression::none);
  const FileTargetFactory all = target_of("layout = \"subject\"\ncompression = \"zstd\"\n");
  EXPECT_EQ(all.options().layout, FileLayout::subject);
  EXPECT_EQ(all.options().compression, Compression::zstd);
  EXPECT_EQ(target_of("layout = \"date\"\ncompression = \"gzip\"\n").options().compression, Compression::gzip);
}

TEST(ConfigFileTarget, KeepCase_IsOffUnlessSet) {
  EXPECT_FALSE(target_of("layout = \"subject\"\n").options().keep_case);
  EXPECT_TRUE(target_of("layout = \"subject\"\nkeep_case = true\n").options().keep_case);
}

TEST(ConfigFileTarget, ModeAndGroup_AreReadInEverySpelling) {
  const auto read = [](const std::string& lines) { return target_of(lines).permissions().value_or(FilePermissions()); };
  EXPECT_FALSE(target_of("").permissions());
  EXPECT_FALSE(target_of("mode = \"0600\"").permissions());
  for (const char* mode : {"\"0644\"", "\"644\"", "\"0o644\"", "644"})
    EXPECT_EQ(read(std::string("mode = ") + mode).mode, 0644U) << mode;
  EXPECT_EQ(read("group = \"readers\"").mode, 0640U);
  EXPECT_EQ(read("group = \"readers\"\nmode = \"0600\"").group, "readers");
  EXPECT_EQ(read("format = \"ndjson\"\ngroup = 1001").group, "1001");
}

TEST(ConfigFileTarget, UnusableModeOrGroup_IsRefused) {
  for (const char* mode :
       {"\"0440\"", "\"0755\"", "\"2640\"", "\"0620\"", "\"64\"", "\"\"", "\"g+r\"", "0o640", "true"})
    EXPECT_TRUE(errors_of(std::string("mode = ") + mode).starts_with("target.mode ")) << mode;
  for (const char* name : {"\"\"", "\"a b\"", "\"user:group\"", "-1"})
    EXPECT_TRUE(errors_of(std::string("group = ") + name).starts_with("target.group ")) << name;
}

TEST(ConfigFileTarget, AnArchive_HasItsRotation_AndNoFilesOfItsRecords) {
  EXPECT_FALSE(target_of("").archive());
  const FileTargetFactory archive = target_of("format = \"ndjson\"\nrotate_bytes = \"1MiB\"\nrotate_after = \"5s\"\n");
  EXPECT_TRUE(archive.archive());
  EXPECT_EQ(archive.archive().value().rotate_bytes, 1u << 20);
  EXPECT_EQ(archive.archive().value().rotate_after, std::chrono::seconds(5));
  EXPECT_EQ(target_of("format = \"ndjson\"\n").archive().value().rotate_bytes, 64u << 20);
  EXPECT_EQ(errors_of("format = \"ndjson\"\nlayout = \"date\"\ncompression = \"gzip\""),
            "target.layout is not supported with format = \"ndjson\" (format: line 9)\n"
            "target.compression is not supported with format = \"ndjson\" (format: line 9)\n");
  EXPECT_EQ(errors_of("rotate_bytes = \"1MiB\"\nrotate_after = \"5s\""),
            "target.rotate_bytes requires format = \"ndjson\"\n"
            "target.rotate_after requires format = \"ndjson\"\n");
}

TEST(ConfigFileTarget, OnExisting_IsReadInEverySpelling) {
  using enum OnExisting;
  EXPECT_EQ(target_of("").options().on_existing, fail);
  for (const auto& [word, policy] : {std::pair("skip", skip), {"skip_existing", skip}, {"replace", replace},
                                     {"overwrite", replace}, {"fail", fail}, {"fail_existing", fail}})
    EXPECT_EQ(target_of(std::string("on_existing = \"") + word + "\"\n").options().on_existing, policy) << word;
  EXPECT_TRUE(target_of("format = \"ndjson\"\non_existing = \"skip\"\n").archive().value().skips_other_content);
  EXPECT_FALSE(target_of("format = \"ndjson\"\n").archive().value().skips_other_content);
  EXPECT_NE(errors_of("format = \"ndjson\"\non_existing = \"replace\"").find("append-only"), std::string::npos);
}

TEST(ConfigFileTarget, WhatCannotBe_IsNamed) {
  EXPECT_NE(errors_of("layout = \"deep\"").find("target.layout"), std::string::npos);
  EXPECT_NE(errors_of("compression = \"lz4\"").find("target.compression"), std::string::npos);
}

}  // namespace
}  // namespace holdfast
