// The list of subjects as an alert, as the answer of `subjects list`, and as a section of the status page.
//
// Pure; `now` is since 1970.
#pragma once

#include <vector>

#include "appliance/base/alert.h"
#include "appliance/base/json.h"
#include "appliance/service/subjects/subject_list.h"
#include "appliance/service/web/html.h"

namespace holdfast {

std::vector<Alert> subject_alerts(const SubjectList& list);
// One page, by name, of the subjects whose name follows `after`. Its field `next` continues it, or is null.
Json subjects_answer(const SubjectList& list, std::string_view after, Nanoseconds now);
Html subjects_section(const SubjectList& list, Nanoseconds now, std::size_t most_bytes);

}  // namespace holdfast
