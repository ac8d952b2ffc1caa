// What a target of type "nats" may be told, and what is said of what it may not.
#include <gtest/gtest.h>

#include "appliance/service/config/config_file.h"
#include "forwarder/targets/nats/nats_factory.h"
#include "tests/appliance/service/config/factory_of.h"

namespace holdfast {
namespace {

LoadedConfig with(const std::string& lines) {
  return parse_config(
      "[appliance]\nsite = \"truck-07\"\n[spool]\nkey_file = \"/k\"\n[[target]]\nname = \"hub\"\ntype = \"nats\"\n"
      "url = \"nats://hub.example:4222\"\n" +
      lines);
}

std::string errors_of(const std::string& lines) {
  std::string text;
  for (const Finding& finding : with(lines).errors) text += finding.key + " " + finding.text + '\n';
  return text;
}

std::optional<std::string> rendered(const std::optional<SubjectTemplate>& pattern) {
  DueRecord record;
  record.envelope.subject = "a.b";
  return pattern.value().render({&record, "key"}, "truck-07");
}

TEST(ConfigNatsTarget, Stream_Subject_Bucket_AreRead) {
  const LoadedConfig plain = with("");
  ASSERT_TRUE(plain.ok());
  const auto defaults = factory_of<NatsTargetFactory>(plain.config.targets[0]).options().to;
  EXPECT_EQ(defaults.stream, "");
  EXPECT_FALSE(defaults.subject);
  EXPECT_FALSE(defaults.bucket);
  const auto bare = factory_of<NatsTargetFactory>(with("bucket = \"B\"").config.targets[0]).options().to.bucket.value();
  EXPECT_FALSE(bare.key);
  EXPECT_EQ(bare.existing, OnExisting::fail);

  const LoadedConfig stream = with("stream = \"HUB\"\nsubject = \"site.{site}.{subject}\"\n");
  ASSERT_TRUE(stream.ok());
  const auto to_stream = factory_of<NatsTargetFactory>(stream.config.targets[0]).options().to;
  EXPECT_EQ(to_stream.stream, "HUB");
  EXPECT_EQ(rendered(to_stream.subject), "site.truck-07.a.b");

  const LoadedConfig bucket = with("bucket = \"STATE\"\nkey = \"{site}/{2}\"\nexisting = \"replace\"\n");
  ASSERT_TRUE(bucket.ok());
  const auto to_bucket = factory_of<NatsTargetFactory>(bucket.config.targets[0]).options().to.bucket.value();
  EXPECT_EQ(to_bucket.name, "STATE");
  EXPECT_EQ(rendered(to_bucket.key), "truck-07/b");
  EXPECT_EQ(to_bucket.existing, OnExisting::replace);
}

TEST(ConfigNatsTarget, OnExisting_HasTwoNamesAndSeveralSpellings) {
  for (const std::string key : {"existing", "on_existing"}) {
    for (const auto& [word, policy] : {std::pair("skip_existing", OnExisting::skip),
                                       {"overwrite", OnExisting::replace},
                                       {"fail_existing", OnExisting::fail}}) {
      const LoadedConfig loaded = with("bucket = \"A\"\n" + key + " = \"" + word + "\"\n");
      ASSERT_TRUE(loaded.ok()) << key << ' ' << word;
      EXPECT_EQ(factory_of<NatsTargetFactory>(loaded.config.targets[0]).options().to.bucket.value().existing, policy);
    }
  }
  EXPECT_EQ(errors_of("bucket = \"A\"\nexisting = \"skip\"\non_existing = \"fail\""),
            "target.existing is another name for on_existing; remove one of them (on_existing: line 11)\n");
  EXPECT_EQ(errors_of("on_existing = \"skip\""), "");
  EXPECT_EQ(errors_of("on_existing = \"replace\""),
            "target.on_existing cannot be \"replace\" without bucket, because a stream only adds messages\n");
}

TEST(ConfigNatsTarget, WhatCannotBe_IsNamed) {
  EXPECT_EQ(errors_of("stream = \"A.B\""),
            "target.stream must be a JetStream name: printable ASCII without spaces, '.', '*', '>', '/' or '\\'\n");
  for (const char* subject : {"", "site.{nobody}", "a..{subject}", "a.*", "{subject}.>", "{subject", "a b"}) {
    EXPECT_EQ(errors_of(std::string("subject = \"") + subject + '"'),
              "target.subject must be like \"site.{site}.{subject}\"; variables: {subject}, {site}, {stream}, {key}, "
              "{1} to {99}\n")
        << subject;
  }
  EXPECT_EQ(errors_of("bucket = \"A.B\""),
            "target.bucket must be the name of a bucket: letters, digits, '-' and '_'\n");
  EXPECT_EQ(errors_of("bucket = \"A\"\nkey = \"a:{key}\""),
            "target.key must be like \"{site}/{2}\", with letters, digits, '-', '_', '/' and single inner dots; "
            "variables: {subject}, {site}, {stream}, {key}, {1} to {99}\n");
  EXPECT_NE(errors_of("bucket = \"A\"\nexisting = \"keep\"").find("target.existing"), std::string::npos);
}

TEST(ConfigNatsTarget, ABucketHasItsOwnStreamAndSubject_AndItsKeysAreItsAlone) {
  EXPECT_EQ(errors_of("bucket = \"A\"\nstream = \"B\"\nsubject = \"c\""),
            "target.stream cannot be combined with bucket (bucket: line 9)\n"
            "target.subject cannot be combined with bucket (bucket: line 9)\n");
  EXPECT_EQ(errors_of("key = \"{key}\""), "target.key requires bucket\n");
}

// Who tries it out with one server has both there.
TEST(ConfigNatsTarget, ThatDeliversToWhereItsRecordsComeFrom_IsWarnedOf) {
  const auto warnings = [](const std::string& source, const std::string& target) {
    const LoadedConfig loaded =
        with(target + "\n[[source]]\nname = \"local\"\ntype = \"nats\"\nstream = \"S\"\n" + source);
    EXPECT_TRUE(loaded.ok());
    std::string text;
    for (const Finding& finding : loaded.warnings) text += finding.key + " " + finding.text + '\n';
    return text;
  };
  const std::string there = "url = \"nats://hub.example:4222\"\n";
  EXPECT_EQ(warnings(there, ""),
            "target.url is also the server of source \"local\", so records would loop back into its stream; set "
            "subject, like \"out.{subject}\" (source.url: line 14)\n");
  EXPECT_NE(warnings(there, "stream = \"S\""), "");
  EXPECT_EQ(warnings(there, "stream = \"T\""), "");
  EXPECT_EQ(warnings(there, "subject = \"out.{subject}\""), "");
  EXPECT_EQ(warnings(there, "bucket = \"B\""), "");
  EXPECT_EQ(warnings(there + "creds_file = \"/another/account\"\n", ""), "");
  EXPECT_EQ(warnings("url = \"nats://127.0.0.1:4222\"\n", ""), "");
  const std::string elsewhere =
      "\n[[target]]\nname = \"shelf\"\ntype = \"file\"\ndirectory = \"/d\"\n"
      "[[route]]\nsubjects = [\">\"]\ntargets = [\"shelf\"]\n";
  EXPECT_EQ(warnings(there, elsewhere), "");
}

TEST(ConfigNatsTarget, Provenance_NeedsAStreamAndPayloads) {
  const std::string reader =
      "[[source]]\nname = \"in\"\ntype = \"nats\"\nurl = \"nats://localhost\"\nstream = \"S\"\nprovenance = true\n";
  EXPECT_EQ(errors_of("provenance = true\n" + reader), "");
  EXPECT_NE(errors_of("provenance = true\nbucket = \"B\"\n").find("combined with bucket"), std::string::npos);
  EXPECT_NE(errors_of(reader + "headers_only = true\n").find("combined with provenance"), std::string::npos);
}

}  // namespace
}  // namespace holdfast
