// Finds out which streams a new installation lacks, at its NATS source and at its NATS target, and creates them.
#pragma once

#include <string>
#include <vector>

#include "appliance/cli/setup/init_input.h"
#include "appliance/cli/setup/init_plan.h"
#include "forwarder/clients/nats/nats_stream.h"

namespace holdfast {

struct MissingStream {
  ServerUrl server;
  StreamRequest request;
  bool create = false;  // the operator wants it
  std::string doubt;    // why the server could not be asked; the stream may exist after all
};

struct StreamSurvey {
  std::vector<MissingStream> missing;
  std::string subject_prefix;                // for the target
  std::string example_subject;               // a message with this subject can pass through both streams
  std::string target_stream;                 // where that message arrives
  std::vector<std::string> source_subjects;  // of the NATS source's stream
  bool source_has_mqtt_clients = false;
  bool source_is_work_queue = true;  // as a missing stream will be
};

// Fails only if --create-stream is given and a server refuses to answer.
Result<StreamSurvey> survey_streams(const InitOptions& options, const InitPlan& plan, const Ask& ask);
// Creates those marked `create`. One whose server cannot be reached loses that mark.
Result<void> create_streams(StreamSurvey& survey);

}  // namespace holdfast
