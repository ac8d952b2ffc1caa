# With CMAKE_UNITY_BUILD, the sources of a folder are compiled as one translation unit, so shared headers and templates
# are compiled once per folder.

# These files are compiled separately, because each defines a file-local name that a neighbour defines too, or
# needs a module that not every user of its folder links.
set(holdfast_separate_sources
    archive_target
    certification_faults
    certify
    fault_proxy
    file_name
    guarded_connect
    journal
    json
    note
    position_ledger
    record_files
    s3_readback sigv4
    # tests/support
    appliance nats_relay tcp_relay nats_server swift_server wire_upstream)

# A release compiles these folders for size. They take little of a record's time, and code is most of the resident memory.
set(holdfast_small_folders
    appliance/carry appliance/cli appliance/config appliance/control appliance/demo appliance/fleet appliance/gateway
    appliance/cli/sync appliance/gateway/devices appliance/gateway/parts appliance/gateway/relay appliance/gateway/service
    appliance/gateway/status appliance/gateway/transport appliance/gateway/unload appliance/install appliance/terminal
    appliance/service appliance/setup appliance/sources/directory appliance/status appliance/web
    forwarder/certify forwarder/settings forwarder/targets/coherence forwarder/targets/file forwarder/targets/gateway
    forwarder/targets/oracle_nosql forwarder/targets/s3 forwarder/targets/sql forwarder/targets/sql/mysql
    forwarder/targets/sql/odbc forwarder/targets/sql/postgres forwarder/uplink)

function(holdfast_group_by_folder target)
  set_target_properties(${target} PROPERTIES UNITY_BUILD_MODE GROUP)
  get_target_property(sources ${target} SOURCES)
  foreach(source ${sources})
    cmake_path(GET source STEM name)
    cmake_path(GET source PARENT_PATH folder)
    cmake_path(RELATIVE_PATH folder)
    string(MAKE_C_IDENTIFIER ${folder} group)
    if(NOT name IN_LIST holdfast_separate_sources)
      set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${group})
      # Options on the source itself would take it out of its group.
      set(source ${CMAKE_CURRENT_BINARY_DIR}/CMakeFiles/${target}.dir/Unity/unity_${group}_cxx.cxx)
    endif()
    if(folder IN_LIST holdfast_small_folders)
      set_source_files_properties(${source} PROPERTIES COMPILE_OPTIONS $<$<CONFIG:RelWithDebInfo>:-Os>)
    endif()
  endforeach()
  if(CMAKE_UNITY_BUILD)
    # GCC treats an included source as a header, and would warn about its file-local types.
    target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
  endif()
endfunction()
