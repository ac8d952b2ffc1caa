// The subject that each claim was first read with. A restart reads claims again, and the spool would take a stored file
// with another subject for a conflict. The subject changes with the key `subject`, and by default with the name.
//
// The file has the subject of the latest claims, and then the id and the subject of each claim that has another one. It
// is written only when those change. If it is lost, the worst result is a quarantined copy of a stored file.
//
// Threads: one at a time.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "appliance/intake/state/source_state.h"

namespace holdfast {

inline constexpr const char* kClaimSubjectsKind = "claim subjects";
inline constexpr const char* kClaimSubjectsSuffix = "+subjects";  // after the source's id, in the file's name

class ClaimSubjects {
 public:
  // Every claim has this subject.
  explicit ClaimSubjects(const std::string& subject) : current_(subject), latest_(subject) {}
  // Reads the file. Without one, existing claims have the subject `assumed`.
  ClaimSubjects(const SourceStateFile& file, std::string current, std::string assumed);

  void note_recovered(const std::string& claim);
  // Call it before each new claim, when all earlier ones are recovered.
  void begin_claim();
  const std::string& of(const std::string& claim) const;

 private:
  std::optional<SourceStateFile> file_;
  std::string current_, latest_;
  std::vector<std::string> saved_;
  std::map<std::string, std::string> listed_, recovered_;  // by claim; the second has only former subjects
};

}  // namespace holdfast
