#include "appliance/intake/sources/directory/follow/follow_context.h"

#include <utility>

namespace holdfast {

void FollowContext::note_loss(LossNotice& notice, std::string detail) {
  notice.add(std::move(detail));
  (void)notice.sync();  // the device's LossStore keeps a loss that cannot be saved here
}

}  // namespace holdfast
