# With CMAKE_UNITY_BUILD, several folders are compiled as one translation unit, so that the headers and templates they
# share are compiled once. Every preset has the same units, so a name means the same in the tests and in a release.

# holdfast_unit(NAME [SMALL] FOLDER_OR_FILE...). Aim at 6,000 lines. A folder that is not listed is a unit by itself.
# FOLDER/* stands for the subfolders that are not listed elsewhere.
# A file is listed apart from its folder if it defines the same file-local name as a neighbour, and both are in
# tests/lint/exempt.txt. Otherwise, resolve such a clash by renaming.
# The files of features (features.cmake) form a unit of their own, NAME_features.
# A release compiles SMALL units for size: they take little of a record's time, and code is most of the resident memory.
function(holdfast_unit name)
  cmake_parse_arguments(unit SMALL "" "" ${ARGN})
  foreach(path ${unit_UNPARSED_ARGUMENTS})
    if(path MATCHES "^(.+)/\\*$")
      set(subfolder_unit_of_${CMAKE_MATCH_1} ${name} PARENT_SCOPE)
    else()
      set(unit_of_${path} ${name} PARENT_SCOPE)
    endif()
  endforeach()
  set(is_small_${name} ${unit_SMALL} PARENT_SCOPE)
endfunction()

holdfast_unit(spool_base spool/base spool/format spool/fs spool/record spool/sqlite
              spool/files/older_files.cc spool/journal/unread_starts.cc spool/ledger/id_ledger.cc)
holdfast_unit(spool_storage spool/files spool/index spool/journal spool/ledger
              spool/record/priority.cc spool/sqlite/wal_renewal.cc)
holdfast_unit(spool_pack spool/columns spool/kept spool/pack)
holdfast_unit(spool_engine spool/engine spool/engine/* spool/index/index_rows.cc)

holdfast_unit(delivery forwarder forwarder/bundle forwarder/delivery forwarder/delivery/* forwarder/encoding
              forwarder/net forwarder/targets/gateway)
holdfast_unit(clients forwarder/clients forwarder/clients/http forwarder/clients/mqtt forwarder/clients/nats
              forwarder/credentials forwarder/reading)
holdfast_unit(message_targets forwarder/targets forwarder/targets/http forwarder/targets/mqtt forwarder/targets/nats
              forwarder/clients/nats/nats_headers.cc)
holdfast_unit(uplink SMALL forwarder/targets/file forwarder/uplink
              forwarder/targets/sql/mysql forwarder/certify/fault_proxy.cc)
holdfast_unit(store_targets SMALL forwarder/certify forwarder/targets/coherence forwarder/targets/oracle_nosql
              forwarder/targets/s3 forwarder/clients/batches forwarder/clients/pieces)
holdfast_unit(settings SMALL forwarder/settings forwarder/net/guarded_connect.cc)
holdfast_unit(sql_rows forwarder/targets/sql/model forwarder/targets/sql/postgres/postgres_arrays.cc forwarder/time)
holdfast_unit(sql_targets SMALL forwarder/targets/sql forwarder/targets/sql/*
              forwarder/certify/certification_faults.cc forwarder/targets/file/archive_target.cc
              forwarder/targets/s3/s3_readback.cc)

holdfast_unit(intake appliance/base appliance/base/http appliance/intake appliance/intake/* appliance/intake/sources
              appliance/intake/sources/http)
holdfast_unit(broker_sources appliance/intake/sources/mqtt appliance/intake/sources/mqtt/* appliance/intake/sources/nats
              appliance/intake/sources/gateway)
holdfast_unit(listeners appliance/intake/sources/listener appliance/intake/sources/nats/listener)
holdfast_unit(service SMALL appliance/service/config appliance/service/control appliance/service/screen appliance/service)
holdfast_unit(file_transfer SMALL appliance/service/carry appliance/intake/sources/directory
              appliance/intake/sources/directory/*)
holdfast_unit(file_rows appliance/intake/sources/directory/files/file_messages.cc
              appliance/intake/sources/directory/files/row_ids.cc appliance/intake/sources/directory/files/row_reader.cc
              appliance/intake/sources/directory/follow/followed_file.cc
              appliance/intake/sources/directory/follow/row_message.cc)
holdfast_unit(views SMALL appliance/cli/demo appliance/service/status appliance/service/web)
holdfast_unit(fleet SMALL appliance/gateway/balance appliance/gateway/fleet)
holdfast_unit(gateway SMALL appliance/gateway appliance/gateway/*)
holdfast_unit(notify SMALL appliance/service/notify appliance/service/tail)
holdfast_unit(subjects appliance/service/subjects)
holdfast_unit(setup SMALL appliance/cli/install appliance/cli/setup)
holdfast_unit(setup_sample SMALL appliance/cli/setup/sample)
holdfast_unit(setup_add SMALL appliance/cli/setup/add)
holdfast_unit(cli SMALL appliance/cli appliance/cli/* appliance/service/terminal)

# A source that is being edited compiles in a tenth of its unit's time. tests/run.sh --only sets this list.
set(HOLDFAST_COMPILE_ALONE "" CACHE STRING "Sources, tests and folders that leave their units, by relative path")
function(holdfast_is_compiled_alone path result)
  cmake_path(GET path PARENT_PATH folder)
  if(path IN_LIST HOLDFAST_COMPILE_ALONE OR folder IN_LIST HOLDFAST_COMPILE_ALONE)
    set(${result} ON PARENT_SCOPE)
  else()
    set(${result} OFF PARENT_SCOPE)
  endif()
endfunction()

# Call it after setting the properties of single sources. Each joined source gets the property HOLDFAST_UNIT.
# CMake's own units have absolute paths in them, with which ccache misses in another clone.
function(holdfast_compile_in_units target)
  set_target_properties(${target} PROPERTIES UNITY_BUILD OFF)
  get_target_property(sources ${target} SOURCES)
  set(units)
  set(small)
  foreach(source ${sources})
    cmake_path(RELATIVE_PATH source BASE_DIRECTORY ${CMAKE_SOURCE_DIR} OUTPUT_VARIABLE path)
    cmake_path(GET path PARENT_PATH folder)
    cmake_path(GET folder PARENT_PATH parent)
    string(MAKE_C_IDENTIFIER ${folder} unit)
    if(DEFINED unit_of_${path})
      set(unit ${unit_of_${path}})
    elseif(DEFINED unit_of_${folder})
      set(unit ${unit_of_${folder}})
    elseif(DEFINED subfolder_unit_of_${parent})
      set(unit ${subfolder_unit_of_${parent}})
    endif()
    if(path MATCHES "^(${holdfast_feature_paths})")
      set(is_small_${unit}_features ${is_small_${unit}})
      string(APPEND unit _features)
    endif()
    get_source_file_property(disabled ${source} HEADER_FILE_ONLY)
    get_source_file_property(separate ${source} SKIP_UNITY_BUILD_INCLUSION)
    holdfast_is_compiled_alone(${path} alone)
    if(NOT (disabled OR separate OR alone))
      string(APPEND includes_of_${unit} "#include \"${path}\"\n")
      list(APPEND units ${unit})
      if(CMAKE_UNITY_BUILD)
        set(file ${CMAKE_BINARY_DIR}/units/${unit}.cxx)
        set_source_files_properties(${source} PROPERTIES HEADER_FILE_ONLY ON HOLDFAST_UNIT ${file})
        set(source ${file})
      endif()
    endif()
    if(is_small_${unit})
      list(APPEND small ${source})
    endif()
  endforeach()
  list(REMOVE_DUPLICATES units)
  foreach(unit ${units})
    # Written without CMAKE_UNITY_BUILD too, because tests/lint/run.py groups the sources in the same way.
    file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/units/${unit}.cxx CONTENT "${includes_of_${unit}}")
    if(CMAKE_UNITY_BUILD)
      target_sources(${target} PRIVATE ${CMAKE_BINARY_DIR}/units/${unit}.cxx)
    endif()
  endforeach()
  set_property(SOURCE ${small} PROPERTY COMPILE_OPTIONS $<$<CONFIG:RelWithDebInfo>:-Os>)
  # Asio and Beast would use up GCC's allowance for inlining in this unit.
  set_property(SOURCE ${CMAKE_BINARY_DIR}/units/intake.cxx PROPERTY COMPILE_OPTIONS
               $<$<AND:$<CONFIG:RelWithDebInfo>,$<CXX_COMPILER_ID:GNU>>:--param=inline-unit-growth=150>)
  if(CMAKE_UNITY_BUILD)
    # GCC treats an included source as a header, and would warn about its file-local types.
    target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
  endif()
endfunction()

# Each object has its own copies of the templates that it uses, and the linker takes the first. So the units that work on
# every record come first in a release, or they would call copies that were compiled for size.
function(holdfast_link_fast_units_first program)
  if(CMAKE_BUILD_TYPE STREQUAL RelWithDebInfo)
    set(fast "/units/(spool_|delivery|clients|message_targets|intake|sql_rows|file_rows)")
    foreach(library ${ARGN})
      target_link_libraries(${program} PRIVATE "$<FILTER:$<TARGET_OBJECTS:${library}>,INCLUDE,${fast}>")
    endforeach()
  endif()
endfunction()
