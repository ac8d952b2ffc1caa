// Any bytes as a request's target, and after a line feed its Authorization header. The subject is valid, and the token
// parameter is removed completely.
#include "appliance/intake/sources/http/http_source.h"
#include "appliance/intake/sources/http/request_subject.h"
#include "spool/base/check.h"
#include "spool/record/subject.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::string_view text = as_text(ByteView(data, size));
  ServerRequest request;
  request.target = text.substr(0, text.find('\n'));
  request.headers.push_back({"Authorization", std::string(text.substr(text.find('\n') + 1))});
  for (const OfferedToken& token : offered_tokens(request, "key")) CHECK(token.secret.size() <= size);

  std::string target = request.target;
  if (take_parameter(target, "key").empty()) CHECK(target == request.target);
  CHECK(target.starts_with(request.path()) && take_parameter(target, "key").empty());

  const RequestSubject subjects;
  if (const auto subject = subjects.of_path(request.path(), "root")) {
    CHECK(valid_subject(*subject) && !subject->starts_with('$'));
    const auto again = subjects.of_path(subjects.path_for(*subject).value_or(""), "root");
    CHECK(again.ok() && *again == *subject);
  }
  return 0;
}
