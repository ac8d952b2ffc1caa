#include "appliance/intake/sources/directory/drop/claim_subjects.h"

#include <utility>

#include "spool/record/subject.h"

namespace holdfast {

ClaimSubjects::ClaimSubjects(const SourceStateFile& file, std::string current, std::string assumed)
    : file_(file), current_(std::move(current)), latest_(std::move(assumed)) {
  if (auto entries = file.load()) saved_ = *std::move(entries);
  if (!saved_.empty()) latest_ = saved_.front();
  for (std::size_t index = 2; index < saved_.size(); index += 2) listed_[saved_[index - 1]] = saved_[index];
}

void ClaimSubjects::note_recovered(const std::string& claim) {
  const auto listed = listed_.find(claim);
  const std::string& subject = listed == listed_.end() ? latest_ : listed->second;
  if (subject != current_ && valid_subject(subject)) recovered_.emplace(claim, subject);
}

void ClaimSubjects::begin_claim() {
  latest_ = current_;
  std::vector<std::string> entries{current_};
  for (const auto& [claim, subject] : recovered_) entries.insert(entries.end(), {claim, subject});
  if (file_ && entries != saved_ && file_->save(entries).ok()) saved_ = std::move(entries);
}

const std::string& ClaimSubjects::of(const std::string& claim) const {
  const auto found = recovered_.find(claim);
  return found == recovered_.end() ? current_ : found->second;
}

}  // namespace holdfast
