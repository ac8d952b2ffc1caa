#include "forwarder/net/tls_words.h"

namespace holdfast {

const char* code_of_tls_words(std::string_view words) {
  const auto say = [&](std::string_view part) { return words.find(part) != std::string_view::npos; };
  if (say("certificate file") || say("private key file")) return "file_unusable";
  const bool of_certificate =
      say("certificate") || say("mismatch") || say("unknown ca") || say("Hostname verification failed");
  if (!of_certificate) return "";
  return say(" alert ") ? "credentials_refused" : "certificate_refused";  // an alert is the peer's own word
}

}  // namespace holdfast
