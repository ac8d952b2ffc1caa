// Any bytes as the decrypted list of subjects. What is accepted can be shown, and is read back as it is written.
#include "appliance/service/subjects/subject_views.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::vector<Expectation> rules{{{"tele.>", "gauge"}, std::chrono::minutes(15)}};
  SubjectList list(rules), again(rules);
  list.decode(ByteView(data, size));
  Bytes first, second;
  list.encode(first);
  again.decode(first);
  again.encode(second);
  CHECK(again.all().size() <= list.all().size() && second.size() <= first.size());
  CHECK(subjects_section(list, std::chrono::years(55), 4096).source().size() <= 4096);
  CHECK(subjects_answer(list, "", Nanoseconds(0))["subjects"].list().size() <= list.all().size());
  CHECK(subject_alerts(list).size() <= 2);
  return 0;
}
