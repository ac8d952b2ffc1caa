// What a configuration asks for and cannot be given: payloads that are left out, and rules for messages that never
// come.
#include <gtest/gtest.h>

#include "appliance/service/config/config_file.h"

namespace holdfast {
namespace {

// A source, which begins in line 5; the target that is added to it begins in line 12 when it has two lines.
std::string text_of(const std::string& source, const std::string& rest) {
  return "[appliance]\nsite = \"truck-07\"\n[spool]\nkey_file = \"/k\"\n"
         "[[source]]\nname = \"local\"\ntype = \"nats\"\nurl = \"nats://127.0.0.1:4222\"\nstream = \"S\"\n" +
         source + rest;
}

const std::string kHub = "[[target]]\nname = \"hub\"\ntype = \"nats\"\nurl = \"nats://hub\"\n";

std::string said_of(const std::string& source, const std::string& rest) {
  const LoadedConfig loaded = parse_config(text_of(source, rest));
  std::string text;
  for (const Finding& finding : loaded.errors) text += "error " + finding_text("h", finding) + '\n';
  for (const Finding& finding : loaded.warnings) text += finding_text("h", finding) + '\n';
  return text;
}

std::string warnings_of(const std::string& source, const std::string& rest) {
  const std::string said = said_of("headers_only = true\n" + source, rest);
  EXPECT_EQ(said.find("error"), std::string::npos) << said;
  return said;
}

TEST(HeadersOnly, WithAnIdentityOfThePayload_IsRefused) {
  for (const char* identity : {"identity = \"payload_hash\"\n", "identity = { payload_field = \"id\" }\n"})
    EXPECT_EQ(said_of(std::string(identity) + "headers_only = true\n", kHub),
              "error h:11: source.headers_only: omits the payload, which the identity needs (identity: line 10)\n");
  EXPECT_EQ(said_of("headers_only = false\nidentity = \"payload_hash\"\n", kHub), "");
  EXPECT_EQ(warnings_of("", kHub), "") << "a stream is given the headers";
}

TEST(HeadersOnly, WithAnIdentityOfARoute_IsRefusedWhereTheRouteGetsNothingElse) {
  const std::string route =
      "[[route]]\nsubjects = [\"a.>\"]\ntargets = [\"hub\"]\nidentity = { payload_field = \"id\" }\n"
      "[[route]]\nsubjects = [\">\"]\ntargets = [\"hub\"]\n";
  const std::string refused =
      "error h:19: route.identity: needs the payload, which source \"local\" omits (source.headers_only: line 10)\n";
  EXPECT_EQ(said_of("headers_only = true\nsubjects = [\"a.b\"]\n", kHub + route), refused);
  EXPECT_EQ(said_of("headers_only = true\n#\n", kHub + route), refused) << "whatever the stream has";
  EXPECT_EQ(said_of("headers_only = true\nsubjects = [\"b.>\"]\n", kHub + route),
            "h:17: route.subjects: no source receives \"a.>\"\n")
      << "nothing of it gets there";
}

TEST(HeadersOnly, WithARouteThatOthersReachToo_IsWarnedOf) {
  const std::string rest =
      "[[source]]\nname = \"whole\"\ntype = \"nats\"\nurl = \"nats://127.0.0.1:4222\"\nstream = \"W\"\n" + kHub +
      "[[route]]\nsubjects = [\">\"]\ntargets = [\"hub\"]\nidentity = \"payload_hash\"\n";
  EXPECT_EQ(warnings_of("", rest),
            "h:23: route.identity: needs the payload, which source \"local\" omits; its messages on this route will be "
            "quarantined as payload_omitted (source.headers_only: line 10)\n");
}

TEST(HeadersOnly, WithATargetThatWritesPayloadsAlone_IsWarnedOf) {
  const std::string empty =
      "h:10: source.headers_only: omits the payload, so target \"t\" will store empty content (target.";
  const std::string file = "[[target]]\nname = \"t\"\ntype = \"file\"\ndirectory = \"/d\"\n";
  EXPECT_EQ(warnings_of("", file + "format = \"raw\"\n"), empty + "format: line 15)\n");
  EXPECT_EQ(warnings_of("", file), "");
  EXPECT_EQ(warnings_of("", file + "format = \"ndjson\"\n"), "");
  const std::string http = "[[target]]\nname = \"t\"\ntype = \"http\"\nurl = \"https://h/\"\n";
  EXPECT_EQ(warnings_of("", http), empty + "body: line 11)\n");
  EXPECT_EQ(warnings_of("", http + "body = \"envelope\"\n"), "");
  const std::string s3 =
      "[[target]]\nname = \"t\"\ntype = \"s3\"\nendpoint = \"https://h\"\nbucket = \"bkt\"\ncredentials_file = "
      "\"/c\"\n";
  EXPECT_EQ(warnings_of("", s3), empty + "format: line 11)\n");
  EXPECT_EQ(warnings_of("", s3 + "format = \"json\"\n"), "");
  const std::string bucket = "[[target]]\nname = \"t\"\ntype = \"nats\"\nurl = \"nats://h\"\nbucket = \"B\"\n";
  EXPECT_EQ(warnings_of("", bucket), empty + "bucket: line 15)\n");
  // A target that nothing of it reaches.
  EXPECT_EQ(warnings_of("subjects = [\"a\"]\n", kHub + http + "[[route]]\nsubjects = [\"a\"]\ntargets = [\"hub\"]\n"),
            "");
}

TEST(HeadersOnly, WithColumnsOfThePayload_IsWarnedOf) {
  const std::string table =
      "[[target]]\nname = \"db\"\ntype = \"postgres\"\nhost = \"127.0.0.1\"\ndatabase = \"d\"\nuser = \"u\"\n"
      "[[target.table]]\ntable = \"t\"\nsubjects = [\"a.>\"]\n";
  const std::string said = "h:10: source.headers_only: omits the payload, ";
  const std::string in_line = " (target.table: line 18)\n";
  const std::string needs = said +
                            "which table \"t\" of target \"db\" requires; its records will be quarantined as "
                            "payload_omitted (target.table: line 18)\n";
  const auto of = [&](const std::string& more) { return warnings_of("subjects = [\"a.b\"]\n", table + more); };
  EXPECT_EQ(of("columns = { s = \"subject\", h = \"header:H\" }\n"), "");
  for (const char* source : {"payload", "payload:text", "field:amount"}) {
    const std::string columns = std::string("columns = { c = \"") + source + "\", s = \"subject\" }\n";
    EXPECT_EQ(of(columns), said + "which table \"t\" of target \"db\" uses; those columns will be NULL" + in_line);
    EXPECT_EQ(of(columns + "required = [\"c\"]\n"), needs);
    EXPECT_EQ(warnings_of("subjects = [\"b\"]\n", table + columns), "") << "the table takes nothing of it";
  }
  EXPECT_EQ(of("columns = { s = \"subject\" }\neffect_key = { payload_field = \"id\" }\n"), needs);
}

TEST(HeadersOnly, WithMessageIds_IsWarnedOf) {
  const std::string said =
      "h:10: source.headers_only: omits the payload, so message id conflicts are detected only by size";
  EXPECT_EQ(warnings_of("identity = \"message_id\"\n", kHub), said + " (identity: line 11)\n");
  EXPECT_EQ(warnings_of("", kHub + "[[route]]\nsubjects = [\">\"]\ntargets = [\"hub\"]\nidentity = \"message_id\"\n"),
            said + "\n");
}

TEST(Policies, ThatHaveNoEffect_AreWarnedOf) {
  const std::string duplicate = "source.on_duplicate: has no effect: \"stream_sequence\" identities are unique";
  const std::string conflict =
      "source.on_conflict: has no effect: \"stream_sequence\" and \"payload_hash\" identities cannot conflict";
  const std::string kDuplicate = "on_duplicate = \"quarantine\"\n", kConflict = "on_conflict = \"forward\"\n";
  EXPECT_EQ(said_of(kDuplicate, kHub), "h:10: " + duplicate + "\n");
  EXPECT_EQ(said_of(kConflict, kHub), "h:10: " + conflict + "\n");
  EXPECT_EQ(said_of("identity = \"stream_sequence\"\n" + kDuplicate, kHub),
            "h:11: " + duplicate + " (identity: line 10)\n");
  EXPECT_EQ(said_of("identity = \"payload_hash\"\n" + kConflict, kHub), "h:11: " + conflict + " (identity: line 10)\n");
  EXPECT_EQ(said_of("identity = \"payload_hash\"\n" + kDuplicate, kHub), "");
  for (const char* identity : {"identity = \"message_id\"\n", "identity = { payload_field = \"id\" }\n"})
    EXPECT_EQ(said_of(identity + kDuplicate + kConflict, kHub), "");
  EXPECT_EQ(said_of("on_duplicate = \"skip\"\non_conflict = \"quarantine\"\n", kHub), "") << "the defaults";
  const std::string route =
      "[[route]]\nsubjects = [\"a\"]\ntargets = [\"hub\"]\nidentity = \"message_id\"\n"
      "[[route]]\nsubjects = [\"b\"]\ntargets = [\"hub\"]\n";
  EXPECT_EQ(said_of("subjects = [\"a\", \"b\"]\n" + kDuplicate + kConflict, kHub + route), "") << "of a route";
  EXPECT_EQ(said_of("subjects = [\"b\"]\n" + kDuplicate, kHub + route),
            "h:11: " + duplicate +
                "\n"
                "h:17: route.subjects: no source receives \"a\"\n")
      << "of one that nothing reaches";
}

TEST(Backoff, WithoutMaxDeliver_IsWarnedOf) {
  EXPECT_EQ(said_of("backoff = [\"1s\", \"5s\"]\n", kHub),
            "h:10: source.backoff: older servers, such as nats-server 2.9, require a max_deliver greater than the "
            "number of entries\n");
  EXPECT_EQ(
      said_of("backoff = [\"1s\", \"5s\"]\nmax_deliver = 2\n", kHub).find("error h:10: source.backoff: must have"), 0u);
}

TEST(PayloadField, WrittenAsJsonPath_IsToldHowToWriteIt) {
  const std::string how =
      "payload_field: must not use JSONPath syntax; write the keys separated by dots, like \"order.id\"\n";
  EXPECT_EQ(said_of("identity = { payload_field = \"$.order.id\" }\n", kHub), "error h:10: source.identity." + how);
  EXPECT_EQ(said_of("", kHub + "[[route]]\nsubjects = [\">\"]\ntargets = [\"hub\"]\n"
                               "identity = { payload_field = \"$['order']\" }\n"),
            "error h:17: route.identity." + how);
}

}  // namespace
}  // namespace holdfast
