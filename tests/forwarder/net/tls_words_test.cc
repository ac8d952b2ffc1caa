// As libpq, libmariadb, libnats and OpenSSL put it; sql_fault_test and nats_connection_test have it from real servers.
#include "forwarder/net/tls_words.h"

#include <gtest/gtest.h>

namespace holdfast {
namespace {

TEST(TlsWords, SayWhoseCertificateIsRefused_AndNothingOfACut) {
  for (const char* theirs : {"SSL error: certificate verify failed", "TLS/SSL error: hostname mismatch",
                             "server certificate for \"a\" does not match host name \"b\"",
                             "TLS/SSL error: self-signed certificate in certificate chain"})
    EXPECT_STREQ(code_of_tls_words(theirs), "certificate_refused") << theirs;
  EXPECT_STREQ(code_of_tls_words("TLS/SSL error: Hostname verification failed"), "certificate_refused");
  for (const char* ours : {"SSL error: tlsv1 alert unknown ca", "SSL error: tlsv13 alert certificate required",
                           "SSL handshake error: sslv3 alert bad certificate"})
    EXPECT_STREQ(code_of_tls_words(ours), "credentials_refused") << ours;
  for (const char* file : {"could not read root certificate file \"ca.pem\": no start line",
                           "could not load private key file \"box.key\": bad decrypt"})
    EXPECT_STREQ(code_of_tls_words(file), "file_unusable") << file;
  for (const char* other : {"", "SSL SYSCALL error: EOF detected", "server does not support SSL, but SSL was required",
                            "TLS/SSL error: unexpected eof while reading", "SSL error: tlsv1 alert internal error"})
    EXPECT_STREQ(code_of_tls_words(other), "") << other;
}

}  // namespace
}  // namespace holdfast
