# The features: everything that a device can do without. The rest is the core, which includes no feature's header
# (tests/lint/features.py), and which the tests link alone as holdfast-core. A feature may use another.

# holdfast_feature(NAME PREFIX...): the files whose paths begin with one of the prefixes. The longest prefix decides.
macro(holdfast_feature name)
  list(APPEND holdfast_features ${name})
  list(JOIN holdfast_features "," holdfast_feature_names)
  set(prefixes ${ARGN})
  list(JOIN prefixes "|" paths_of_feature_${name})
  list(APPEND holdfast_feature_prefixes ${ARGN})
  list(JOIN holdfast_feature_prefixes "|" holdfast_feature_paths)
endmacro()

holdfast_feature(gateway
  appliance/gateway/ appliance/service/config/gateway_config.
  appliance/cli/client/clear_balance. appliance/cli/client/gateway_verbs. appliance/cli/client/spool_unload.
  appliance/cli/commands/fleet_ appliance/cli/commands/gateway_
  appliance/cli/sync/spool_unload.
  appliance/cli/tree/gateway_config_option.)
holdfast_feature(bundles forwarder/bundle/ forwarder/targets/gateway/)
holdfast_feature(downlink appliance/cli/commands/outbox_ appliance/gateway/outbox/ appliance/intake/sources/gateway/)
holdfast_feature(refill appliance/cli/commands/refill_ appliance/service/refill/)
holdfast_feature(notify appliance/cli/commands/notify_ appliance/service/notify/)
holdfast_feature(tail appliance/cli/commands/tail_ appliance/service/tail/)
holdfast_feature(subjects appliance/cli/commands/subjects_ appliance/service/subjects/)
holdfast_feature(sticks appliance/service/carry/ appliance/cli/commands/carry_)
holdfast_feature(listener appliance/intake/sources/listener/)
holdfast_feature(nats appliance/intake/sources/nats/ forwarder/clients/nats/ forwarder/targets/nats/)
holdfast_feature(mqtt appliance/intake/sources/mqtt/ forwarder/clients/mqtt/ forwarder/targets/mqtt/)
holdfast_feature(points forwarder/clients/points/)
holdfast_feature(directories appliance/intake/sources/directory/)
holdfast_feature(sql forwarder/targets/sql/)
holdfast_feature(oracle_nosql forwarder/targets/oracle_nosql/)
holdfast_feature(coherence forwarder/targets/coherence/)
holdfast_feature(objects
  appliance/cli/replay/ forwarder/clients/batches/ forwarder/clients/pieces/join forwarder/targets/file/
  forwarder/targets/s3/)
holdfast_feature(setup
  appliance/cli/install/ appliance/cli/setup/ appliance/cli/commands/image_ appliance/cli/commands/install_
  appliance/cli/commands/preview_ appliance/cli/commands/setup_)
holdfast_feature(certify appliance/cli/client/directory_writer. appliance/cli/commands/certify. forwarder/certify/)
holdfast_feature(demo appliance/cli/commands/demo_ appliance/cli/demo/)

# The only files that know which features a program has (forwarder/settings/built_features.h).
set(holdfast_registries appliance/cli/command_registry.cc appliance/intake/sources/registry.cc
  appliance/service/config/feature_registry.cc forwarder/targets/registry.cc)
list(TRANSFORM holdfast_registries PREPEND ${CMAKE_SOURCE_DIR}/)
set_source_files_properties(${holdfast_registries} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# For a feature that no other one uses.
function(holdfast_leave_out name)
  file(GLOB_RECURSE sources RELATIVE ${CMAKE_SOURCE_DIR} appliance/*.cc forwarder/*.cc)
  list(FILTER sources INCLUDE REGEX "^(${paths_of_feature_${name}})")
  set_source_files_properties(${sources} PROPERTIES HEADER_FILE_ONLY ON)
  set_property(SOURCE ${holdfast_registries} APPEND PROPERTY COMPILE_DEFINITIONS HOLDFAST_LEFT_OUT="${name}")
endfunction()

# Links the core from the objects of the full program. Only the registries are compiled again.
function(holdfast_add_core_program name)
  add_executable(${name} ${CMAKE_SOURCE_DIR}/appliance/cli/main.cc ${CMAKE_SOURCE_DIR}/appliance/cli/absent_features.cc
                 ${holdfast_registries})
  set_target_properties(${name} PROPERTIES UNITY_BUILD OFF)
  target_compile_definitions(${name} PRIVATE HOLDFAST_LEFT_OUT="${holdfast_feature_names}")
  set(others "/(${holdfast_feature_paths})|_features\\.cxx|registry\\.cc|cmake_pch")
  foreach(library holdfast_forwarder holdfast_appliance)
    target_sources(${name} PRIVATE "$<FILTER:$<TARGET_OBJECTS:${library}>,EXCLUDE,${others}>")
  endforeach()
  target_link_libraries(${name} PRIVATE holdfast_spool ${ARGN})
  holdfast_link_optimized_strings(${name})
endfunction()
