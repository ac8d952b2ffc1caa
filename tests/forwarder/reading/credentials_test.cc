// What a credential is, and how it leaves a query, a key and a response. tests/integration/secrets has the whole
// program.
#include <gtest/gtest.h>

#include "crypto/secret_tag.h"
#include "forwarder/credentials/target_credentials.h"
#include "forwarder/producer_request.h"
#include "spool/record/credential_rule.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

Envelope request_to(const std::string& target, std::string_view payload) {
  return {"in", "a", {{std::string(kPathHeader), target}}, Bytes(payload.begin(), payload.end()), {}};
}

std::string query_without_credentials(const std::string& target) {
  Envelope envelope = request_to(target, "1");
  const std::string reading = reading_query(envelope);
  remove_query_credentials(envelope);
  EXPECT_EQ(reading_query(envelope), reading) << target;
  return std::string(producer_query(envelope));
}

std::string text_without(std::string text, std::string_view secret) {
  mask_secret(text, secret);
  return text;
}

TEST(CredentialRule, Logins_AreCredentialsInAnySpelling) {
  for (const char* name : {"Authorization", "X-Access-Token", "Private-Token", "DD-API-KEY", "apiKey", "api%5Fkey",
                           "user%5Bpassword%5D", "PASSWORD", "Cookie2", "X-Auth-User", "Ocp-Apim-Subscription-Key",
                           "JSESSIONID", "X-Session", "pass", "Holdfast-Header-X-Access-Token"}) {
    EXPECT_TRUE(is_credential(name, "hunter2")) << name;
    EXPECT_TRUE(is_credential_parameter(name, "hunter2")) << name;
  }
  EXPECT_TRUE(is_credential("assertion", "eyJa.b.c"));
  EXPECT_TRUE(is_credential("api_key", "123"));
  EXPECT_TRUE(is_credential_parameter("device_key", "0123456789abcdef"));
  EXPECT_TRUE(is_credential_parameter("device_key", "123e4567-e89b-12d3-a456-426614174000"));
  EXPECT_TRUE(is_credential_parameter("sig", "0123456789abcdef"));
}

TEST(CredentialRule, Data_IsNoCredential) {
  for (const char* name :
       {"key", "code", "pin", "session", "Author", "X-Author", "keyword", "monkey", "token_count", "Partition-Key",
        "ce-sessionid", "session_id", "Idempotency-Key", "Holdfast-Key", "bypass", ""}) {
    EXPECT_FALSE(is_credential_parameter(name, "temperature")) << name;
  }
  for (const char* name : {"pass", "pw", "sig", "session_id", "device_key", "X-Token-Count"}) {
    for (const char* value : {"7", "-70.5", "0.123456", "true", "failed"})
      EXPECT_FALSE(is_credential_parameter(name, value)) << name;
  }
  for (const char* name : {"device_key", "deviceKey", "X-Device-Key", "station_key", "node_key", "charging_session"}) {
    for (const char* value : {"pump7", "greenhouse-north-01", "AA:BB:CC:DD:EE:FF"})
      EXPECT_FALSE(is_credential_parameter(name, value)) << name << '=' << value;
  }
  EXPECT_FALSE(is_credential_parameter("sig", "-70dBm"));
  EXPECT_FALSE(is_credential_parameter("auth", "1"));
  EXPECT_FALSE(is_credential("Nats-Msg-Id", "eyJa.b.c"));
  EXPECT_FALSE(is_credential("X-Hub-Signature", "sha256=0a1b"));
  EXPECT_FALSE(is_credential(std::string(5000, 'a') + '%', "x"));
}

TEST(QueryCredentials, SecretThatIsQuotedDecodedAndInJson_IsMasked) {
  EXPECT_EQ(text_without(R"(bad key ZZkey+abc\/123YY)", "ZZkey%2Babc%2F123YY"), "bad key ***");
}

TEST(QueryCredentials, Removal_KeepsTheReading) {
  EXPECT_EQ(query_without_credentials("/write?db=x&u=pump&p=S&precision=s"), "db=x&u=pump&precision=s");
  EXPECT_EQ(query_without_credentials("/a?u=pump&p=S&well=1"), "well=1");
  EXPECT_EQ(query_without_credentials("/a?u=230&p=1500&&key=t"), "u=230&p=1500&&key=t");
  EXPECT_EQ(query_without_credentials("/a?u=230.45&p=1500"), "u=230.45&p=1500");
  EXPECT_EQ(query_without_credentials("/a?u=230V&p=1500W"), "u=230V&p=1500W");
  EXPECT_EQ(query_without_credentials("/a?sig=0a1b2c3d4e5f6a7b&token=S"), "");
  EXPECT_EQ(query_without_credentials("/a?sig=-70dBm&token=S"), "sig=-70dBm");
}

TEST(QueryCredentials, Payload_ChangesOnlyIfItIsTheQuery) {
  Envelope query = request_to("/a?t=1&token=S", "t=1&token=S"), body = request_to("/a?t=1&token=S", "t=1");
  remove_query_credentials(query);
  remove_query_credentials(body);
  EXPECT_EQ(as_text(query.payload), "t=1");
  EXPECT_TRUE(payload_is_query(query));
  EXPECT_FALSE(payload_is_query(body));
}

// The tag is part of keys. This value is from the reference implementation of Argon2.
TEST(SecretTag, NeverChanges) {
  EXPECT_EQ(secret_tag("hunter2"), "150b97d979be0226");
  EXPECT_EQ(secret_tag("hunter2"), secret_tag("hunter2"));
  EXPECT_NE(secret_tag("hunter3"), secret_tag("hunter2"));
}

TEST(MaskSecret, QuotedSecret_IsMaskedAndTheRestStays) {
  EXPECT_EQ(text_without("invalid token: s3cret", "Bearer s3cret\n"), "invalid token: ***");
  EXPECT_EQ(text_without("Bearer token of pump: stay afloat", "pump:stay afloat"), "Bearer token of pump: ***");
  EXPECT_EQ(text_without("user pump, password right", "Basic cHVtcDpyaWdodA=="), "user pump, password ***");
  EXPECT_EQ(text_without("got 0123456789abcd...", "0123456789abcdefghij"), "got ***...");
  EXPECT_EQ(text_without(R"(ab\/cd+ef and ab%2Fcd%2Bef)", "ab/cd+ef"), "*** and ***");
  EXPECT_EQ(text_without("testing a test", "test"), "testing a ***");
  EXPECT_EQ(text_without("a ******** b", "********"), "a *** b");
}

}  // namespace
}  // namespace holdfast
